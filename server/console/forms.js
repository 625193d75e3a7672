// SPDX-License-Identifier: GPL-2.0
// Form controls. Each one edits one property of a plain object, `values`.
import {act, query} from './api.js';
import {h, redraw} from './page.js';
import {select} from './parts.js';
import {quoted} from './words.js';

const MAX_COMPLETIONS = 50;

function set(values, name, value) {
  values[name] = value;
  redraw();
}

export function form(submit, ...controls) {
  const onSubmit = event => {
    event.preventDefault();
    act(submit);
  };
  return h('form.form', {onSubmit}, controls);
}

// Without the key, Preact may reuse another field's element, and reset its limits to 0.
export const textInput = (values, name, label, attributes) =>
  h(
    'label',
    {key: name},
    label,
    h('input', {
      name,
      value: values[name] ?? '',
      autocomplete: 'off',
      ...attributes,
      onInput: event => set(values, name, event.target.value),
    }),
  );

export const checkbox = (values, name, label) =>
  h(
    'label.toggle',
    h('input', {
      type: 'checkbox',
      name,
      checked: Boolean(values[name]),
      onChange: event => set(values, name, event.target.checked),
    }),
    label,
  );

// options: [[value, text]]
export const dropDown = (values, name, label, options) =>
  h(
    'label',
    label,
    select(label, options, values[name] ?? '', value => set(values, name, value)),
  );

// The items of a picker. Text that was typed but not entered counts too: ignoring it could leave
// the list empty, which means "any".
export const picked = (values, name) =>
  [...new Set([...values[name], values.typed[name]?.trim()])].filter(Boolean);

// Edits a list of strings. complete(text) returns [[value, description]]. `values.typed` is an
// object that holds the text in the input field.
export function picker(values, name, label, complete, none = 'any') {
  const text = values.typed[name] ?? '';
  const items = values[name];
  const add = () => {
    values[name] = picked(values, name);
    set(values.typed, name, '');
  };
  const onInput = ({target, inputType}) => {
    set(values.typed, name, target.value);
    const chosenFromList = !inputType || inputType === 'insertReplacementText';
    if (chosenFromList) add();
  };
  const onKeyDown = event => {
    if (event.key !== 'Enter') return;
    event.preventDefault();
    add();
  };
  const matches = option => option.join(' ').toLowerCase().includes(text.toLowerCase());
  return h(
    'div',
    h('label', {for: `pick-${name}`}, label),
    h(
      'div.picker',
      h(
        'span',
        items.map(item =>
          h(
            'span.tag',
            item,
            h(
              'button.quiet',
              {
                type: 'button',
                'aria-label': `Remove ${item}`,
                onClick: () =>
                  set(
                    values,
                    name,
                    items.filter(other => other !== item),
                  ),
              },
              '✕',
            ),
          ),
        ),
      ),
      h('input', {
        id: `pick-${name}`,
        name,
        value: text,
        list: `options-${name}`,
        onInput,
        onKeyDown,
        autocomplete: 'off',
        placeholder: items.length ? 'Add…' : none,
      }),
      h(
        'datalist',
        {id: `options-${name}`},
        complete(text)
          .filter(matches)
          .slice(0, MAX_COMPLETIONS)
          .map(([value, description]) => h('option', {value}, description)),
      ),
    ),
  );
}

// Completes groups, tags and VMs. The server searches the VMs, since there may be thousands.
export const completeEndpoint = outline => text => {
  // The server would take KEY=VALUE for a complete tag, so search for the last word only.
  const match = text.split(/[ ="]/).findLast(Boolean);
  const vports =
    query('vport-list', {match, most: MAX_COMPLETIONS}, {live: false, late: true}).result ?? [];
  const tags = new Map(
    vports
      .flatMap(vport => Object.entries(vport.tags ?? {}))
      .map(([key, value]) => [`tag ${key}=${quoted(value)}`, `tag ${key}=${value}`]),
  );
  return [
    ...outline.groups.map(group => [group.reference, 'group']),
    ...tags,
    ...vports.map(({name}) => [`vport ${quoted(name)}`, `vport ${name}`]),
  ];
};

export const builtInServices = () =>
  query('service-list', {}, {live: false, late: true}).result ?? [];

export const completeService = outline => () => [
  ...outline.services.map(service => [service.reference, service.members.join(', ')]),
  ...builtInServices().map(({name, means}) => [name, means]),
];

// SPDX-License-Identifier: GPL-2.0
// Draws the panels of grafana.json with Grafana's own components. The address says where the data
// are: ?prometheus=http://127.0.0.1:9090&minutes=60&end=SECONDS. The title tells when it is done.
import { createRoot } from "react-dom/client";
import {
  applyFieldOverrides, createTheme, dateTime, FieldType, getFieldDisplayValues, ThemeContext,
} from "@grafana/data";
import { BigValue, GlobalStyles, PanelChrome, TimeSeries } from "@grafana/ui";
import "@fontsource/inter/400.css";
import "@fontsource/inter/500.css";
import dashboard from "./grafana.json";

const asked = new URLSearchParams(location.search);
const end = Number(asked.get("end"));
const begin = end - 60 * Number(asked.get("minutes"));
const [WIDTH, ROW, GAP, POINTS] = [1264, 30, 8, 600];
const SCRAPE = 15; // seconds, Grafana's default
const common = {
  theme: createTheme({ colors: { mode: "light" } }),
  timeZone: "utc",
  replaceVariables: (text) => text,
};

const range = { from: dateTime(begin * 1000), to: dateTime(end * 1000) };
range.raw = range;
const step = Math.max(SCRAPE, Math.ceil((end - begin) / POINTS));
const times = [];
for (let time = Math.ceil(begin / step) * step; time <= end; time += step) times.push(time);

async function answers({ expr, legendFormat }) {
  const query = expr
    .replaceAll(/\$(host|vport)/g, ".*")
    .replaceAll("$__rate_interval", `${Math.max(4 * SCRAPE, step + SCRAPE)}s`);
  const question = new URLSearchParams({ query, start: times[0], end: times.at(-1), step });
  const answer = await fetch(`${asked.get("prometheus")}/api/v1/query_range?${question}`);
  const { data, error } = await answer.json();
  if (error || !data.result.length) throw new Error(`${query}: ${error ?? "no data"}`);
  return data.result.map(({ metric, values }) => {
    const known = new Map(values);
    return {
      name: legendFormat?.replaceAll(/{{(\w+)}}/g, (_, label) => metric[label]),
      values: times.map((time) => (known.has(time) ? Number(known.get(time)) : null)),
    };
  });
}

async function frames({ targets, fieldConfig }) {
  const series = (await Promise.all(targets.map(answers))).flat();
  const milliseconds = times.map((time) => time * 1000);
  const data = series.map(({ name, values }) => {
    const config = { color: { mode: "palette-classic" }, displayNameFromDS: name };
    return {
      length: times.length,
      fields: [
        { name: "Time", type: FieldType.time, config: {}, values: milliseconds },
        { name, type: FieldType.number, config: { ...config, ...fieldConfig.defaults }, values },
      ],
    };
  });
  const rest = { defaults: {}, overrides: fieldConfig.overrides };
  return applyFieldOverrides({ data, fieldConfig: rest, ...common });
}

const bodies = {
  stat: ({ options, fieldConfig }, data) => (width, height) => {
    const { reduceOptions, ...look } = options;
    const [{ display }] = getFieldDisplayValues({ data, fieldConfig, reduceOptions, ...common });
    const size = { width, height, theme: common.theme };
    return <BigValue textMode="auto" {...look} {...size} value={display} />;
  },
  timeseries: ({ options }, data) => (width, height) => (
    <TimeSeries {...{ width, height, options }} frames={data} timeRange={range} timeZone="utc"
      legend={{ showLegend: true, calcs: [], ...options.legend }} />
  ),
};

function Panel({ panel, data }) {
  const { x, y, w, h } = panel.gridPos;
  const column = (WIDTH + GAP) / 24;
  const place = { position: "absolute", left: x * column + GAP, top: y * (ROW + GAP) + GAP };
  return (
    <div style={place}>
      <PanelChrome title={panel.title} width={w * column - GAP} height={h * (ROW + GAP) - GAP}>
        {bodies[panel.type](panel, data)}
      </PanelChrome>
    </div>
  );
}

async function draw() {
  const data = await Promise.all(dashboard.panels.map(frames));
  await Promise.all(["400 12px Inter", "500 12px Inter"].map((font) => document.fonts.load(font)));
  createRoot(document.getElementById("dashboard")).render(
    <ThemeContext.Provider value={common.theme}>
      <GlobalStyles />
      {dashboard.panels.map((panel, i) => <Panel key={panel.id} panel={panel} data={data[i]} />)}
    </ThemeContext.Provider>,
  );
  setTimeout(() => {
    document.title = document.querySelector("canvas") ? "drawn" : "a panel cannot be drawn";
  }, 2000);
}
draw().catch((error) => { document.title = error; });

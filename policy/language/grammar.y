/* SPDX-License-Identifier: GPL-2.0 */
/* The text form of a policy. docs/man/dfw-policy.5 documents it. */

%code requires {
#include "policy/language/build.h"
#include "policy/language/source.h"
}

%define api.pure full
%define api.prefix {policy_yy}
%define api.token.prefix {T_}
%define api.location.type {struct place}
%define parse.error custom
/* Canonical LR without default reductions detects an error before it reduces. So the list of
 * expected tokens is exact, and recovery stays in the current list until a separator. parse.lac
 * would do the same with smaller tables, but tries each token twice. */
%define lr.type canonical-lr
%define lr.default-reduction accepting
%locations
%param {struct source *source}
%expect 0

%union {
	const char *text;
	int number;
	struct operand operand;
	struct operand_list operands;
	struct service_item item;
	struct item_list items;
	struct range_list ranges;
	struct tag_expr *tag;
}

%code provides {
int policy_yylex(union POLICY_YYSTYPE *value, struct place *place, struct source *source);
}

%code {
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "common/base/util.h"
#include "policy/language/rule_ids.h"

/* A symbol has the place of its first token, and a span up to its last. An empty symbol ends where
 * the previous one does. */
#define YYLLOC_DEFAULT(current, rhs, n)                          \
	do {                                                     \
		(current) = YYRHSLOC(rhs, MIN(n, 1));            \
		(current).span.end = YYRHSLOC(rhs, n).span.end;  \
	} while (0)
#define ADD_NODE(node_kind, place, ...) \
	source_add_node(source,         \
			(struct syntax_node){.kind = node_kind, .span = (place).span, __VA_ARGS__})
#define BETWEEN(left, right) {(left).span.end, (right).span.begin}
#define FROM_TO(first, last) {(first).span.begin, (last).span.end}
#define PARSER (source->parser)
#define ARENA  (&source->parser->policy->arena)

static void policy_yyerror(const struct place *place, struct source *source, const char *text)
{
	/* Bison's own stack is full: the one message that does not go through
	 * yyreport_syntax_error. */
	(void)text;
	parser_error(PARSER, place, "this nests too deep");
}

static void begin_rule(struct source *source, const struct place *place, const char *name,
		       int action);
static void end_rule(struct source *source, const struct place *place);
static void end_assertion(struct source *source, const struct place *place);
static void once(struct source *source, const struct place *place, enum clause clause,
		 const char *word);
static void read_unit(struct source *source, const struct place *place, const char *unit);

/* The parser's stack grows in the policy's arena, so it does not leak if a failed allocation aborts
 * the parse. */
#define YYMALLOC(bytes) arena_alloc(ARENA, bytes)
#define YYFREE(stack)	((void)(stack))

/* Appends a value to a list. */
#define PUSH(list, value) (*list_push(ARENA, &(list)) = (value))
}

%token END 0 "end of file"
%token SEPARATOR "end of line"
%token PORT_COMMA ", "
%token '{' "{" '}' "}" '(' "(" ')' ")" ',' "," '/' "/" '=' "="
%token <text> WORD "a name" STRING "a name in quotes" LABEL "a rule's name and ':'" TAG_KEY "a tag"
%token <text> ADDRESS "an address" NUMBER "a number" RANGE "a port range" DURATION "a duration"
%token <text> FIELD "a match field"
%token INCLUDE "include" GROUP "group" SERVICE "service" TIER "tier" DEFAULT "default"
%token PROFILE "profile" ASSERT "assert"
%token ALLOW "allow" DROP "drop" REJECT "reject" PASS "pass"
%token IN "in" OUT "out" FROM "from" TO "to" APPLIED_TO "applied-to" LOG "log" STATELESS "stateless"
%token ON_CHANGE "on-change" LIMIT "limit" BURST "burst" PER "per" MAX_FLOWS "max-flows"
%token ANY "any" ANY_VPORT "any-vport" VPORT "vport" TAG "tag" FQDN "fqdn" NOT "not" ONLY "only"
%token VM "vm" NOCASE "nocase" NETWORK "network" SAME "same" DIFFERENT "different"
%token AND "and" OR "or"
%token TCP "tcp" UDP "udp" SCTP "sctp" ICMP "icmp" ICMP6 "icmp6" PROTOCOL "protocol"
%token FROM_PORT "from-port" HELPER "helper" SERVER_NAME "server-name"
%token PRIVATE_ADDRESSES "private-addresses" DISABLED "disabled"
%token MIRROR "mirror" INSPECT "inspect" FIRST "first" FAIL "fail"
%token TIMEOUT "timeout" UNTIL "until" FOR "for" SCHEDULE "schedule" COMMENT "comment"

%type <text> name reference value value_or_range setting_value helper
%type <number> direction action log nocase protocol_with_ports protocol_with_types
%type <operand> operand member what
%type <operands> members member_list whats
%type <item> item
%type <items> items item_list services
%type <ranges> ports sources types type port
%type <tag> tag tag_and tag_unary tag_test

%%

/* Lists are written out with and without the separators around them: an empty rule before `error`
 * could not be reduced when the very first word is wrong, and recovery would lose the whole
 * list. */

policy:
  %empty
| ends
| statements
| statements ends
| ends statements
| ends statements ends
;

statements:
  statement
| statements ends statement
;

ends:
  SEPARATOR
| ends SEPARATOR
;

statement:
  include
| group
| service
| tier
| profile
| default
| rule
| assertion
| error
	{
		source->tier = NULL;
		source->profile = NULL;
		PARSER->incomplete = true;
		yyerrok;
	}
;

include:
  INCLUDE STRING
	{
		ADD_NODE(SYNTAX_INCLUDE, @$, .included = $2);
		parser_file(PARSER, source->file, $2, &@2);
	}
;

name:
  WORD
| STRING
| DEFAULT		{ $$ = "default"; }
;

reference:
  WORD
| STRING
;

/* ---- Groups */

group:
  GROUP name '{' members '}'
	{
		struct group *group = build_group(PARSER, &@2, $2);

		build_members(PARSER, group, $4);
		group->node = ADD_NODE(SYNTAX_GROUP, @$, .body = BETWEEN(@3, @5));
	}
;

members:
  %empty				{ $$ = (struct operand_list){0}; }
| separators				{ $$ = (struct operand_list){0}; }
| member_list
| member_list separators
| separators member_list		{ $$ = $2; }
| separators member_list separators	{ $$ = $2; }
;

member_list:
  member
	{
		ADD_NODE(SYNTAX_MEMBER, @1);
		$$ = (struct operand_list){0};
		PUSH($$, $1);
	}
| error
	{
		$$ = (struct operand_list){0};
		yyerrok;
	}
| member_list separators member
	{
		ADD_NODE(SYNTAX_MEMBER, @3);
		$$ = $1;
		PUSH($$, $3);
	}
| member_list separators error
	{
		$$ = $1;
		yyerrok;
	}
;

separators:
  separator
| separators separator
;

separator:
  SEPARATOR
| ','
;

member:
  operand
| NOT operand
	{
		$$ = $2;
		$$.negated = true;
	}
| NOT ANY_VPORT
	{
		$$ = (struct operand){.kind = OPERAND_ANY_VPORT, .negated = true, .place = @2};
	}
| ONLY TAG tag
	{
		$$ = (struct operand){.kind = OPERAND_TAG, .negated = true, .place = @2};
		$$.tag = build_tag_not(PARSER, &@1, $3);
	}
;

operand:
  ADDRESS
	{
		$$ = (struct operand){0};
		build_prefix(PARSER, &@1, $1, &$$);
	}
| FQDN reference
	{
		$$ = (struct operand){0};
		build_fqdn(PARSER, &@2, $2, &$$);
	}
| VPORT reference
	{
		$$ = (struct operand){0};
		build_pattern(PARSER, &@2, $2, &$$);
	}
| VM reference nocase
	{
		$$ = (struct operand){.nocase = $3};
		build_vm(PARSER, &@2, $2, &$$);
	}
| NETWORK name
	{
		$$ = (struct operand){0};
		build_network(PARSER, &@2, $2, &$$);
	}
| NETWORK name '/' name
	{
		$$ = (struct operand){0};
		build_network(PARSER, &@2, arena_printf(ARENA, "%s/%s", $2, $4), &$$);
	}
| TAG tag
	{
		$$ = (struct operand){.kind = OPERAND_TAG, .tag = $2, .place = @1};
	}
| GROUP reference
	{
		$$ = (struct operand){.kind = OPERAND_GROUP, .name = $2, .place = @2};
	}
| reference
	{
		$$ = (struct operand){.kind = OPERAND_GROUP, .name = $1, .place = @1};
	}
;

tag:
  tag_and
| tag OR tag_and	{ $$ = build_tag_join(PARSER, &@2, TAG_OR, $1, $3); }
;

tag_and:
  tag_unary
| tag_and AND tag_unary	{ $$ = build_tag_join(PARSER, &@2, TAG_AND, $1, $3); }
;

tag_unary:
  NOT tag_unary		{ $$ = build_tag_not(PARSER, &@1, $2); }
| TAG tag_unary		{ $$ = $2; }
| '(' tag ')'		{ $$ = $2; }
| tag_test nocase
	{
		$$ = $1;
		$$->nocase = $2;
	}
;

nocase:
  %empty		{ $$ = 0; }
| NOCASE		{ $$ = 1; }
;

tag_test:
  TAG_KEY WORD		{ $$ = build_tag_pattern(PARSER, &@1, $1, $2); }
| TAG_KEY STRING	{ $$ = build_tag(PARSER, &@1, $1, $2); }
| STRING '=' WORD	{ $$ = build_tag_pattern(PARSER, &@1, $1, $3); }
| STRING '=' STRING	{ $$ = build_tag(PARSER, &@1, $1, $3); }
| reference		{ $$ = build_tag(PARSER, &@1, $1, NULL); }
;

/* ---- Services */

service:
  SERVICE name '{' items '}'
	{
		struct service *service = build_service(PARSER, &@2, $2);

		service->items = $4;
		service->node = ADD_NODE(SYNTAX_SERVICE, @$, .body = BETWEEN(@3, @5));
	}
;

items:
  %empty				{ $$ = (struct item_list){0}; }
| separators				{ $$ = (struct item_list){0}; }
| item_list
| item_list separators
| separators item_list			{ $$ = $2; }
| separators item_list separators	{ $$ = $2; }
;

item_list:
  item
	{
		ADD_NODE(SYNTAX_MEMBER, @1);
		$$ = (struct item_list){0};
		PUSH($$, $1);
	}
| error
	{
		$$ = (struct item_list){0};
		yyerrok;
	}
| item_list separators item
	{
		ADD_NODE(SYNTAX_MEMBER, @3);
		$$ = $1;
		PUSH($$, $3);
	}
| item_list separators error
	{
		$$ = $1;
		yyerrok;
	}
;

item:
  ANY
	{
		$$ = (struct service_item){.kind = ITEM_ANY, .place = @1};
	}
| reference
	{
		$$ = (struct service_item){.kind = ITEM_SERVICE, .name = $1, .place = @1};
	}
| protocol_with_ports ports sources helper
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = (uint8_t)$1,
					   .destinations = $2, .sources = $3, .place = @1};
		if ($4)
			build_helper(PARSER, &@4, $4, &$$);
	}
| protocol_with_ports sources
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = (uint8_t)$1,
					   .sources = $2, .place = @1};
	}
| protocol_with_types
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = (uint8_t)$1,
					   .place = @1};
	}
| protocol_with_types types
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = (uint8_t)$1,
					   .destinations = $2, .place = @1};
	}
| PROTOCOL value
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .place = @1};
		build_protocol(PARSER, &@2, $2, &$$.protocol);
	}
| PROTOCOL protocol_with_ports
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = (uint8_t)$2,
					   .place = @1};
	}
| PROTOCOL protocol_with_types
	{
		$$ = (struct service_item){.kind = ITEM_PROTOCOL, .protocol = (uint8_t)$2,
					   .place = @1};
	}
;

protocol_with_ports:
  TCP			{ $$ = IPPROTO_TCP; }
| UDP			{ $$ = IPPROTO_UDP; }
| SCTP			{ $$ = IPPROTO_SCTP; }
;

protocol_with_types:
  ICMP			{ $$ = source->icmp = IPPROTO_ICMP; }
| ICMP6			{ $$ = source->icmp = IPPROTO_ICMPV6; }
;

sources:
  %empty		{ $$ = (struct range_list){0}; }
| FROM_PORT ports	{ $$ = $2; }
;

helper:
  %empty		{ $$ = NULL; }
| HELPER WORD		{ $$ = $2; @$ = @2; }
;

ports:
  port
| ports PORT_COMMA port
	{
		$$ = $1;
		for (size_t i = 0; i < $3.nr; i++)
			PUSH($$, $3.items[i]);
	}
;

port:
  NUMBER
	{
		$$ = (struct range_list){0};
		build_ports(PARSER, &@1, $1, &$$);
	}
| RANGE
	{
		$$ = (struct range_list){0};
		build_ports(PARSER, &@1, $1, &$$);
	}
;

types:
  type
| types PORT_COMMA type
	{
		$$ = $1;
		for (size_t i = 0; i < $3.nr; i++)
			PUSH($$, $3.items[i]);
	}
;

type:
  value
	{
		$$ = (struct range_list){0};
		build_icmp(PARSER, &@1, source->icmp, $1, NULL, &$$);
	}
| value '/' NUMBER
	{
		$$ = (struct range_list){0};
		build_icmp(PARSER, &@1, source->icmp, $1, $3, &$$);
	}
;

value:
  WORD
| NUMBER
;

/* ---- Tiers and rules */

tier:
  tier_head '{' rules '}'
	{
		source->tier->node = ADD_NODE(SYNTAX_TIER, @$, .value = source->tier_applied_to,
					      .head = {source->tier_name_end, @2.span.begin},
					      .body = BETWEEN(@2, @4));
		source->tier = NULL;
	}
;

tier_head:
  tier_name
	{
		source->tier_name_end = @1.span.end;
		source->tier_applied_to = (struct text_span){0};
	}
| tier_name APPLIED_TO whats
	{
		source->tier->applied_to = $3;
		source->tier_name_end = @1.span.end;
		source->tier_applied_to = @3.span;
	}
;

tier_name:
  TIER name
	{
		source->tier = build_tier(PARSER, &@2, $2);
	}
| TIER name WORD
	{
		/* "delegated" is not a keyword, so that it remains a valid name. */
		if (!streq($3, "delegated"))
			parser_error(PARSER, &@3, "expected 'delegated', 'applied-to' or '{'");
		source->tier = build_tier(PARSER, &@2, $2);
		source->tier->delegated = true;
	}
;

rules:
  %empty
| ends
| rule_list
| rule_list ends
| ends rule_list
| ends rule_list ends
;

rule_list:
  rule_or_error
| rule_list ends rule_or_error
;

rule_or_error:
  rule
| error			{ yyerrok; }
;

rule:
  rule_head clauses	{ end_rule(source, &@$); }
| rule_head error	{ yyerrok; }
| LABEL error		{ yyerrok; }
;

rule_head:
  LABEL action
	{
		begin_rule(source, &@1, $1, $2);
		source->action_begin = @2.span.begin;
	}
| action
	{
		begin_rule(source, &@1, word_name(action_words, $1), $1);
		source->action_begin = @1.span.begin;
	}
;

assertion:
  assertion_head clauses	{ end_assertion(source, &@$); }
;

assertion_head:
  ASSERT action		{ begin_rule(source, &@1, "assert", $2); }
;

action:
  ALLOW			{ $$ = DFW_ACTION_ALLOW; }
| DROP			{ $$ = DFW_ACTION_DROP; }
| REJECT		{ $$ = DFW_ACTION_REJECT; }
| PASS			{ $$ = DFW_ACTION_PASS; }
;

direction:
  IN			{ $$ = DFW_IN; }
| OUT			{ $$ = DFW_OUT; }
;

clauses:
  %empty
| clauses clause
;

clause:
  direction
	{
		once(source, &@1, CLAUSE_DIRECTION, "a direction");
		source->rule->direction = $1 == DFW_IN ? RULE_IN : RULE_OUT;
	}
| FROM whats
	{
		once(source, &@1, CLAUSE_FROM, "'from'");
		source->rule->from = $2;
	}
| TO whats
	{
		once(source, &@1, CLAUSE_TO, "'to'");
		source->rule->to = $2;
	}
| SERVICE services
	{
		once(source, &@1, CLAUSE_SERVICE, "'service'");
		source->rule->services = $2;
	}
| APPLIED_TO whats
	{
		once(source, &@1, CLAUSE_APPLIED_TO, "'applied-to'");
		source->rule->applied_to = $2;
	}
| field field_values
| comparison keys
| LOG
	{
		once(source, &@1, CLAUSE_LOG, "'log'");
		source->rule->log = true;
	}
| STATELESS
	{
		once(source, &@1, CLAUSE_STATELESS, "'stateless'");
		source->rule->stateless = true;
	}
| DISABLED
	{
		once(source, &@1, CLAUSE_DISABLED, "'disabled'");
		source->rule->disabled = true;
	}
| SERVER_NAME
	{
		once(source, &@1, CLAUSE_SERVER_NAME, "'server-name'");
		source->rule->server_name = true;
	}
| PRIVATE_ADDRESSES
	{
		once(source, &@1, CLAUSE_PRIVATE_ADDRESSES, "'private-addresses'");
		source->rule->private_addresses = true;
	}
| ON_CHANGE WORD
	{
		int value = build_word(PARSER, &@2, "on-change", on_change_words, $2);

		once(source, &@1, CLAUSE_ON_CHANGE, "'on-change'");
		if (value >= 0)
			source->rule->on_change = (enum dfw_on_change)value;
	}
| LIMIT NUMBER '/' WORD limit_options
	{
		once(source, &@1, CLAUSE_LIMIT, "'limit'");
		build_number(PARSER, &@2, "limit", $2, 1, RULE_MAX_LIMIT, &source->rule->limit);
		read_unit(source, &@4, $4);
	}
| UNTIL STRING
	{
		once(source, &@1, CLAUSE_UNTIL, "'until'");
		build_until(PARSER, &@2, $2, source->rule);
	}
| FOR DURATION
	{
		once(source, &@1, CLAUSE_FOR, "'for'");
		build_for(PARSER, &@2, $2, source->rule);
	}
| SCHEDULE STRING
	{
		once(source, &@1, CLAUSE_SCHEDULE, "'schedule'");
		build_schedule(PARSER, &@2, $2, source->rule);
	}
| COMMENT STRING
	{
		once(source, &@1, CLAUSE_COMMENT, "'comment'");
		source->rule->comment = $2;
	}
| MAX_FLOWS NUMBER
	{
		once(source, &@1, CLAUSE_MAX_FLOWS, "'max-flows'");
		build_number(PARSER, &@2, "max-flows", $2, 1, RULE_MAX_LIMIT,
			     &source->rule->max_flows);
	}
| MIRROR reference
	{
		once(source, &@1, CLAUSE_MIRROR, "'mirror'");
		build_mirror(PARSER, &@2, $2, source->rule);
	}
| INSPECT reference inspect_options
	{
		once(source, &@1, CLAUSE_INSPECT, "'inspect'");
		build_inspector(PARSER, &@2, $2, source->rule);
	}
;

comparison:
  SAME
	{
		once(source, &@1, CLAUSE_SAME, "'same'");
		source->keys = &source->rule->same;
	}
| DIFFERENT
	{
		once(source, &@1, CLAUSE_DIFFERENT, "'different'");
		source->keys = &source->rule->different;
	}
;

keys:
  key
| keys ',' key
;

key:
  reference		{ build_compared_key(PARSER, &@1, $1, source->rule, source->keys); }
;

inspect_options:
  %empty
| inspect_options FIRST setting_value
	{
		once(source, &@2, CLAUSE_FIRST, "'first'");
		build_first(PARSER, &@3, $3, source->rule);
	}
| inspect_options FAIL WORD
	{
		once(source, &@2, CLAUSE_FAIL, "'fail'");
		source->rule->fail_open = build_word(PARSER, &@3, "fail", fail_words, $3) == true;
	}
;

field:
  FIELD
	{
		char word[MODEL_MAX_NAME];

		source->field = match_field_named($1);
		snprintf(word, sizeof(word), "'%s'", $1);
		once(source, &@1, CLAUSE_FIELDS + (source->field - match_fields), word);
	}
;

field_values:
  field_value
| field_values ',' field_value
| field_values PORT_COMMA field_value
;

field_value:
  value_or_range
	{
		build_field(PARSER, &@1, source->field, $1,
			    &source->rule->fields[source->field - match_fields]);
	}
;

value_or_range:
  value
| RANGE
;

limit_options:
  %empty
| limit_options BURST NUMBER
	{
		once(source, &@2, CLAUSE_BURST, "'burst'");
		build_number(PARSER, &@3, "burst", $3, 1, RULE_MAX_LIMIT, &source->rule->burst);
	}
| limit_options PER WORD
	{
		once(source, &@2, CLAUSE_PER, "'per'");
		source->rule->limit_per_source = true;
		if (strcmp($3, "source") != 0)
			parser_error(PARSER, &@3, "a limit is per source, not per '%.40s'", $3);
	}
;

whats:
  what
	{
		$$ = (struct operand_list){0};
		PUSH($$, $1);
	}
| whats ',' what
	{
		$$ = $1;
		PUSH($$, $3);
	}
;

what:
  ANY
	{
		$$ = (struct operand){.kind = OPERAND_ANY, .place = @1};
	}
| ANY_VPORT
	{
		$$ = (struct operand){.kind = OPERAND_ANY_VPORT, .place = @1};
	}
| member
;

services:
  item
	{
		$$ = (struct item_list){0};
		PUSH($$, $1);
	}
| services ',' item
	{
		$$ = $1;
		PUSH($$, $3);
	}
;

/* ---- Defaults and profiles */

default:
  DEFAULT direction action log
	{
		build_default(PARSER, &@1, $2, $3, $4);
		PARSER->policy->defaults[$2].node =
			ADD_NODE(SYNTAX_DEFAULT, @$, .value = FROM_TO(@3, @4));
	}
| DEFAULT action log
	{
		struct default_rule *defaults = PARSER->policy->defaults;

		if (build_default(PARSER, &@1, DFW_IN, $2, $3))
			build_default(PARSER, &@1, DFW_OUT, $2, $3);
		defaults[DFW_IN].node = ADD_NODE(SYNTAX_DEFAULT, @$, .value = FROM_TO(@2, @3));
		defaults[DFW_OUT].node = defaults[DFW_IN].node;
	}
;

log:
  %empty		{ $$ = 0; }
| LOG			{ $$ = 1; }
;

profile:
  profile_head '{' settings '}'
	{
		ADD_NODE(SYNTAX_PROFILE, @$, .body = BETWEEN(@2, @4));
		source->profile = NULL;
	}
;

profile_head:
  PROFILE name		{ source->profile = build_profile(PARSER, &@2, $2); }
;

settings:
  %empty
| separators
| setting_list
| setting_list separators
| separators setting_list
| separators setting_list separators
;

setting_list:
  setting				{ ADD_NODE(SYNTAX_MEMBER, @1); }
| setting_list separators setting	{ ADD_NODE(SYNTAX_MEMBER, @3); }
;

setting:
  WORD setting_value		{ build_setting(PARSER, &@1, source->profile, $1, &@2, $2); }
| MAX_FLOWS setting_value
	{ build_setting(PARSER, &@1, source->profile, "max-flows", &@2, $2); }
| TIMEOUT WORD setting_value	{ build_timeout(PARSER, &@2, source->profile, $2, $3); }
| error				{ yyerrok; }
;

setting_value:
  value
| DURATION
;

%%

static void begin_rule(struct source *source, const struct place *place, const char *name,
		       int action)
{
	struct rule *rule = arena_alloc(ARENA, sizeof(*rule));

	rule->name = name;
	rule->place = *place;
	rule->action = (enum dfw_action)action;
	source->rule = rule;
	source->clauses = 0;
}

static void name_rule(struct source *source, struct rule *rule)
{
	/* After an error, the rule may be too incomplete to have a text. */
	if (PARSER->errors->nr || PARSER->errors->nr_unreported)
		rule->name =
			arena_printf(ARENA, "%s-%08" PRIx32, rule->name, rule->place.span.begin);
	else
		rule->name = rule_generated_name(ARENA, rule);
}

static void end_rule(struct source *source, const struct place *place)
{
	if (source->action_begin == place->span.begin)
		name_rule(source, source->rule);
	source->rule->node =
		ADD_NODE(SYNTAX_RULE, *place, .value = {source->action_begin, place->span.end});
	build_rule(PARSER, source->tier, TAKE_PTR(source->rule));
}

static void end_assertion(struct source *source, const struct place *place)
{
	const unsigned int allowed = 1U << CLAUSE_DIRECTION | 1U << CLAUSE_FROM | 1U << CLAUSE_TO |
				     1U << CLAUSE_SERVICE | 1U << CLAUSE_COMMENT |
				     1U << CLAUSE_SAME | 1U << CLAUSE_DIFFERENT |
				     ~0U << CLAUSE_FIELDS;

	if (source->clauses & ~allowed)
		parser_error(PARSER, place,
			     "an assertion takes only a direction, 'from', 'to', 'same', "
			     "'different', 'service', match fields and 'comment'");
	ADD_NODE(SYNTAX_ASSERTION, *place);
	build_assertion(PARSER, TAKE_PTR(source->rule));
}

static void once(struct source *source, const struct place *place, enum clause clause,
		 const char *word)
{
	if (source->clauses & 1U << clause)
		parser_error(PARSER, place, "%s appears twice in rule '%s'", word,
			     source->rule->name);
	source->clauses |= 1U << clause;
}

static void read_unit(struct source *source, const struct place *place, const char *unit)
{
	int seconds = word_value(limit_unit_words, unit);

	if (seconds < 0)
		parser_error(PARSER, place,
			     "a limit is counted per second, minute or hour, not per '%.40s'",
			     unit);
	source->rule->limit_seconds = (uint32_t)seconds;
}

/* ---- Errors */

/* Describes a token for a message. Literal words get quotes; kinds of tokens do not. */
static void describe(yysymbol_kind_t kind, char *text, size_t capacity)
{
	switch (kind) {
	case YYSYMBOL_YYEOF:
	case YYSYMBOL_SEPARATOR:
	case YYSYMBOL_WORD:
	case YYSYMBOL_STRING:
	case YYSYMBOL_LABEL:
	case YYSYMBOL_TAG_KEY:
	case YYSYMBOL_ADDRESS:
	case YYSYMBOL_NUMBER:
	case YYSYMBOL_RANGE:
	case YYSYMBOL_DURATION:
	case YYSYMBOL_FIELD:
		snprintf(text, capacity, "%s", yysymbol_name(kind));
		break;
	case YYSYMBOL_PORT_COMMA:
		snprintf(text, capacity, "','");
		break;
	default:
		snprintf(text, capacity, "'%s'", yysymbol_name(kind));
	}
}

#define MAX_EXPECTED 29

/* Advice for misplaced words, and for ports in another firewall's syntax. `found` and `expected`
 * are token names of the grammar. */
static const struct habit {
	const char *found;
	const char *expected;
	const char *advice;
} habits[] = {
	{"a number", "tcp", "a port needs its protocol, as in 'tcp 80'"},
	{"a port range", "tcp", "ports need their protocol, as in 'tcp 80-90'"},
	{"a rule's name and ':'", "tcp", "a port follows its protocol without ':', as in 'tcp 80'"},
	{"a rule's name and ':'", "a number", "a range of ports has a '-', as in 'tcp 80-90'"},
	{"a rule's name and ':'", "an address",
	 "a port does not follow its address: write 'service tcp 80'"},
	{"/", "a number", "a port follows its protocol without '/', as in 'tcp 80'"},
	{"a number", ", ", "ports have commas between them, as in 'tcp 80, 443'"},
	{"a number", "service", "ports come after 'service', as in 'service tcp 80'"},
	{"a name", "a port range", "numbers of ports follow a protocol, as in 'tcp 80'"},
	{"tcp", "service", "a protocol comes after 'service', as in 'service tcp 80'"},
	{"udp", "service", "a protocol comes after 'service', as in 'service udp 53'"},
	{"first", "inspect", "it follows 'inspect NAME', as in 'inspect ips first 1M'"},
	{"fail", "inspect", "it follows 'inspect NAME', as in 'inspect ips fail open'"},
};

static const char *habit_advice(yysymbol_kind_t found, const yysymbol_kind_t *expected, int nr)
{
	for (size_t i = 0; i < ARRAY_SIZE(habits); i++)
		for (int k = 0; k < nr && strcmp(yysymbol_name(found), habits[i].found) == 0; k++)
			if (strcmp(yysymbol_name(expected[k]), habits[i].expected) == 0)
				return habits[i].advice;
	return NULL;
}

static int yyreport_syntax_error(const yypcontext_t *context, struct source *source)
{
	yysymbol_kind_t expected[MAX_EXPECTED];
	yysymbol_kind_t found = yypcontext_token(context);
	int nr = parser_errors_full(PARSER)
			 ? 0
			 : yypcontext_expected_tokens(context, expected, MAX_EXPECTED);
	const char *word = source->token_text, *advice = habit_advice(found, expected, nr);
	struct suggestion suggestion = {.wanted = word ? word : ""};
	char mean[SUGGESTION_TEXT_LEN], part[64], list[640] = "", what[96];
	const char *between = ", expected ";
	size_t used = 0;

	for (int i = 0; i < nr; i++) {
		for (const struct header_field *field = match_fields;
		     expected[i] == YYSYMBOL_FIELD && field->key; field++)
			suggestion_offer(&suggestion, field->keyword);
		/* Leave the ends of lines and lists out of a longer list of alternatives. */
		if (nr > 2 &&
		    (expected[i] == YYSYMBOL_SEPARATOR || expected[i] == YYSYMBOL_PORT_COMMA ||
		     expected[i] == YYSYMBOL_YYEOF))
			continue;
		describe(expected[i], part, sizeof(part));
		if (*part == '\'')
			suggestion_offer(&suggestion, yysymbol_name(expected[i]));
		used += (size_t)snprintf(list + used, sizeof(list) - used, "%s%s", between, part);
		between = i + 2 >= nr ? " or " : ", ";
		if (used >= sizeof(list))
			break;
	}
	describe(found, what, sizeof(what));
	if (word)
		snprintf(what, sizeof(what), "'%.80s'", word);
	else if (found == YYSYMBOL_YYEOF && source->braces)
		snprintf(list, sizeof(list), ", the '{' of line %u is not closed",
			 source->brace_line);
	source_skip_statement(source);
	if (found == YYSYMBOL_TAG_KEY && source->in_keys)
		advice = "'same' and 'different' take the keys of tags, without values";
	if (advice && (found != YYSYMBOL_WORD || !suggestion.best))
		parser_error(PARSER, yypcontext_location(context), "unexpected %s: %s", what,
			     advice);
	else
		parser_error(PARSER, yypcontext_location(context), "unexpected %s%s%s", what,
			     word ? suggestion_text(&suggestion, mean) : "",
			     suggestion.best && word ? "" : list);
	return 0;
}

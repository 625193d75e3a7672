// SPDX-License-Identifier: GPL-2.0
/* Connects the lexer to the grammar: keywords, line ends and recovery after errors. */
#include <stdlib.h>
#include <string.h>

#include "policy/language/grammar.tab.h"
/* The lexer's header is included late: it needs struct source, and its macros would conflict with
 * ours. */
#define YY_EXTRA_TYPE struct source *
#include "policy/language/lexer.lex.h"
#include "policy/language/source.h"
#include "common/base/util.h"

/* Sorted, for bsearch. */
static const struct word keywords[] = {
	{"allow", T_ALLOW},
	{"and", T_AND},
	{"any", T_ANY},
	{"any-vport", T_ANY_VPORT},
	{"applied-to", T_APPLIED_TO},
	{"burst", T_BURST},
	{"default", T_DEFAULT},
	{"drop", T_DROP},
	{"fqdn", T_FQDN},
	{"from", T_FROM},
	{"from-port", T_FROM_PORT},
	{"group", T_GROUP},
	{"icmp", T_ICMP},
	{"icmp6", T_ICMP6},
	{"in", T_IN},
	{"include", T_INCLUDE},
	{"limit", T_LIMIT},
	{"log", T_LOG},
	{"max-flows", T_MAX_FLOWS},
	{"not", T_NOT},
	{"on-change", T_ON_CHANGE},
	{"or", T_OR},
	{"out", T_OUT},
	{"pass", T_PASS},
	{"per", T_PER},
	{"profile", T_PROFILE},
	{"protocol", T_PROTOCOL},
	{"reject", T_REJECT},
	{"sctp", T_SCTP},
	{"service", T_SERVICE},
	{"sport", T_FROM_PORT},
	{"stateless", T_STATELESS},
	{"tag", T_TAG},
	{"tcp", T_TCP},
	{"tier", T_TIER},
	{"timeout", T_TIMEOUT},
	{"to", T_TO},
	{"udp", T_UDP},
	{"vport", T_VPORT},
	{NULL, 0},
};

/* These are keywords only where no name is expected, since policies have groups of these names. */
static const struct word clause_words[] = {
	{"comment", T_COMMENT},	  {"disabled", T_DISABLED},
	{"for", T_FOR},		  {"private-addresses", T_PRIVATE_ADDRESSES},
	{"schedule", T_SCHEDULE}, {"server-name", T_SERVER_NAME},
	{"until", T_UNTIL},	  {NULL, 0},
};

/* Like clause_words, but these are also names after `network`. */
static const struct word weak_clause_words[] = {
	{"mirror", T_MIRROR}, {"inspect", T_INSPECT},	  {"first", T_FIRST}, {"fail", T_FAIL},
	{"same", T_SAME},     {"different", T_DIFFERENT}, {NULL, 0},
};

/* Each of these is a keyword in only one place, where the code compares it. */
static const struct word lone_words[] = {
	{"assert", 0},	{"delegated", 0}, {"ethertype", 0}, {"helper", 0},
	{"network", 0}, {"only", 0},	  {"resync", 0},    {"source", 0},
	{"vm", 0},	{"nocase", 0},	  {NULL, 0},
};

const struct word *const keyword_tables[] = {keywords, clause_words, weak_clause_words, lone_words,
					     NULL};

static int compare_keyword(const void *word, const void *keyword)
{
	const char *left = word, *right = ((const struct word *)keyword)->name;

	if (*left != *right)
		return *left - *right;
	return strcmp(left, right);
}

const struct word *source_keyword(const char *word)
{
	return bsearch(word, keywords, ARRAY_SIZE(keywords) - 1, sizeof(keywords[0]),
		       compare_keyword);
}

bool name_plain(const char *name)
{
	const bool is_keyword = source_keyword(name) || streq(name, "network");

	return name_valid(name) && !(*name >= '0' && *name <= '9') && !is_keyword;
}

static void scan(struct source *source, struct token *token)
{
	source->token = (struct token){.place.file = source->file};
	source->token.kind = policy_scan_lex(source->scanner);
	*token = source->token;
	if (token->kind == T_END)
		token->place = (struct place){
			.file = source->file,
			.line = source->line,
			.column = source->column,
		};
}

static struct token *peek_source(struct source *source)
{
	if (!source->has_ahead)
		scan(source, &source->ahead);
	source->has_ahead = true;
	return &source->ahead;
}

static void skip_lines(struct source *source)
{
	while (peek_source(source)->kind == '\n')
		source->has_ahead = false;
}

/* Skips the block of a failed statement, or each of its lines would cause another error. */
static void skip_block(struct source *source)
{
	unsigned int outside = source->braces ? source->braces - 1 : 0;
	struct token token;

	while (source->braces > outside && peek_source(source)->kind != T_END) {
		token = source->ahead;
		source->has_ahead = false;
		if (token.kind == '{')
			source->braces++;
		if (token.kind == '}')
			source->braces--;
	}
}

void source_skip_statement(struct source *source)
{
	source->parentheses = 0;
	if (source->given == '{')
		skip_block(source);
	/* If the wrong token ended the statement, nothing is left to skip. */
	source->bad_statement = source->given != T_SEPARATOR && source->given != '}';
}

/* Whether the token needs a continuation, so that a newline after it ends nothing. */
static bool wants_more(int kind)
{
	return kind == ',' || kind == T_PORT_COMMA || kind == T_AND || kind == T_OR ||
	       kind == T_NOT;
}

static bool is_action_token(int kind)
{
	return kind == T_ALLOW || kind == T_DROP || kind == T_REJECT || kind == T_PASS;
}

/* Whether the next token, of this kind, is the first of a rule without a name. */
static bool begins_unnamed_rule(const struct source *source, int kind)
{
	const bool is_first = source->given == T_SEPARATOR || source->given == '{';

	return is_first && is_action_token(kind) && (!source->braces || source->tier);
}

/* A newline ends a statement, a member or a rule. The exceptions: inside parentheses, after a comma
 * or an operator, and before a line that is indented deeper than the rule's name. */
static bool line_ends_something(struct source *source)
{
	const struct token *next;

	skip_lines(source);
	next = peek_source(source);
	if (next->kind == T_END || next->kind == '}')
		return true;
	if (!source->bad_statement && (source->parentheses || wants_more(source->given)))
		return false;
	if (is_action_token(next->kind) && source->given != T_LABEL && source->given != T_ASSERT)
		return true;
	return !source->rule_column || next->kind == T_LABEL ||
	       next->place.column <= source->rule_column;
}

/* Inside a rule, a word begins a clause unless the previous token expects a name. No name can
 * follow a port. */
static int clause_or_name(const struct source *source, const struct token *token)
{
	static const int before_names[] = {
		',',	   T_PORT_COMMA, T_FROM, T_TO, T_APPLIED_TO, T_SERVICE, T_NOT,	    T_GROUP,
		T_VPORT,   T_TAG,	 T_AND,	 T_OR, T_ON_CHANGE,  T_PER,	T_PROTOCOL, T_FQDN,
		T_TAG_KEY, '/',		 '(',	 '=',  T_MIRROR,     T_INSPECT, T_NETWORK,  T_VM,
	};
	int kind;

	if ((source->given == T_NUMBER || source->given == T_RANGE) &&
	    strcmp(token->text, "helper") == 0)
		return T_HELPER;
	if (source->given == T_SEPARATOR && !source->braces && streq(token->text, "assert"))
		return T_ASSERT;
	if (!source->rule_column)
		return token->kind;
	for (size_t i = 0; i < ARRAY_SIZE(before_names); i++)
		if (source->given == before_names[i])
			return token->kind;
	kind = match_field_named(token->text) ? T_FIELD : word_value(clause_words, token->text);
	if (kind < 0)
		kind = word_value(weak_clause_words, token->text);
	if (kind < 0)
		return token->kind;
	return kind;
}

/* `network` is also a valid name. It is the keyword only if a name follows it, rather than the
 * start of another clause. */
static bool begins_network(struct source *source, const struct token *token)
{
	struct source after = *source;
	const struct token *next;

	if (strcmp(token->text, "network") != 0)
		return false;
	next = peek_source(source);
	if (next->kind == T_WORD && word_value(weak_clause_words, next->text) >= 0)
		return true;
	after.given = T_WORD;
	return next->kind == T_STRING || next->kind == T_DEFAULT ||
	       (next->kind == T_WORD && clause_or_name(&after, next) == T_WORD);
}

bool word_may_follow_name(const char *word)
{
	return word_value(clause_words, word) >= 0 || word_value(weak_clause_words, word) >= 0 ||
	       match_field_named(word) || streq(word, "delegated");
}

/* `vm` is also a valid name. It is the keyword only at the start of a member, and only if a pattern
 * follows it. */
static bool begins_vm(struct source *source, const struct token *token)
{
	static const int before_members[] = {
		',', '{', T_SEPARATOR, T_FROM, T_TO, T_APPLIED_TO, T_NOT,
	};
	const struct token *next;
	bool begins_member = false;

	if (!streq(token->text, "vm"))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(before_members); i++)
		if (source->given == before_members[i])
			begins_member = true;
	if (!begins_member)
		return false;
	next = peek_source(source);
	return next->kind == T_STRING ||
	       (next->kind == T_WORD && !word_may_follow_name(next->text));
}

/* Returns the kind of a word that is a keyword only in some places. */
static int kind_of_word(struct source *source, const struct token *token)
{
	const bool follows_name = source->given == T_WORD || source->given == T_STRING;

	if (follows_name && streq(token->text, "nocase"))
		return T_NOCASE;
	if (begins_network(source, token))
		return T_NETWORK;
	if (begins_vm(source, token))
		return T_VM;
	return clause_or_name(source, token);
}

/* Whether a token of this kind is a key after `same` or `different`. Tags are often called like
 * these keywords, none of which begins a clause. */
static bool is_compared_key(const struct source *source, int kind)
{
	if (!source->in_keys || source->given == T_WORD || source->given == T_STRING)
		return false;
	return kind == T_WORD || kind == T_TIER || kind == T_GROUP || kind == T_PROFILE;
}

static int give_token(struct source *source, const struct token *token, int kind)
{
	if (begins_unnamed_rule(source, kind))
		source->rule_column = token->place.column;
	switch (kind) {
	case '{':
		source->braces++;
		source->brace_line = token->place.line;
		source->parentheses = 0;
		break;
	case '}':
		if (source->braces > 0)
			source->braces--;
		source->bad_statement = false;
		source->rule_column = 0;
		source->parentheses = 0;
		break;
	case T_SEPARATOR:
	case T_END:
		source->bad_statement = false;
		source->rule_column = 0;
		break;
	case '(':
		if (++source->parentheses == SOURCE_MAX_PARENTHESES + 1 && !source->bad_statement) {
			parser_error(source->parser, &token->place,
				     "parentheses nest at most %d deep", SOURCE_MAX_PARENTHESES);
			source->bad_statement = true;
			kind = T_POLICY_YYerror;
		}
		break;
	case ')':
		if (source->parentheses > 0)
			source->parentheses--;
		break;
	case T_ASSERT:
	case T_LABEL:
		source->rule_column = token->place.column;
		break;
	case T_POLICY_YYerror:
		source->bad_statement = true;
		source->parentheses = 0;
		break;
	}
	if (kind != T_WORD && kind != T_STRING && kind != T_TAG_KEY && kind != ',')
		source->in_keys = kind == T_SAME || kind == T_DIFFERENT;
	source->given = kind;
	source->token_text = token->text;
	return kind;
}

int policy_yylex(union POLICY_YYSTYPE *value, struct place *place, struct source *source)
{
	struct token token;
	int kind;

	for (;;) {
		token = *peek_source(source);
		source->has_ahead = false;
		kind = token.kind;
		if (kind == '{' && source->bad_statement) {
			source->braces++;
			skip_block(source);
			continue;
		}
		if (kind != '\n')
			break;
		if (line_ends_something(source)) {
			kind = T_SEPARATOR;
			break;
		}
	}

	/* A comma before a port continues the list of ports; any other, the list of services. */
	if (kind == ',') {
		skip_lines(source);
		if (peek_source(source)->kind == T_NUMBER || source->ahead.kind == T_RANGE)
			kind = T_PORT_COMMA;
	}
	/* Insert a separator, so that the last statement ends like all others. */
	if (kind == T_END && source->given != T_SEPARATOR) {
		source->ahead = token;
		source->has_ahead = true;
		kind = T_SEPARATOR;
	}
	/* `only` is also a valid name. */
	if (kind == T_WORD && streq(token.text, "only") && peek_source(source)->kind == T_TAG)
		kind = T_ONLY;
	if (is_compared_key(source, kind))
		kind = T_WORD;
	else if (kind == T_WORD)
		kind = kind_of_word(source, &token);

	value->text = token.text;
	*place = token.place;
	return give_token(source, &token, kind);
}

const struct syntax_node *source_add_node(struct source *source, struct syntax_node node)
{
	struct arena *arena = &source->parser->policy->arena;
	struct syntax_node *added;

	if (!source->syntax)
		return NULL;
	added = arena_new(arena, struct syntax_node, 1);
	*added = node;
	added->file = source->syntax;
	if (node.kind == SYNTAX_MEMBER || (node.kind == SYNTAX_RULE && source->tier)) {
		*list_push(arena, &source->children) = added;
		return added;
	}
	added->children = source->children;
	source->children = (struct syntax_nodes){};
	*list_push(arena, &source->syntax->root.children) = added;
	return added;
}

void source_add_comment(struct source *source, struct text_span span)
{
	if (source->syntax)
		*list_push(&source->parser->policy->arena, &source->syntax->comments) = span;
}

/* Whether a text may contain the UTF-8 character that begins with this byte. */
static bool of_text(unsigned char byte)
{
	return (byte >= ' ' && byte != 0x7f) || byte == '\t' || byte == '\n' || byte == '\r';
}

/* Reports a binary file with one error, instead of one for each byte. */
static bool check_text(struct parser *parser, const char *file, const char *text, size_t bytes)
{
	struct place place = {.file = file, .line = 1, .column = 1};
	size_t length;

	for (size_t i = 0; i < bytes; i += length) {
		const unsigned char *at = (const unsigned char *)text + i;

		length = character_length(at, bytes - i);
		if (length == 0 || !of_text(*at)) {
			parser_error(parser, &place,
				     "byte 0x%02x: this is not text, a policy is UTF-8 without "
				     "control characters",
				     *at);
			parser->incomplete = true;
			return false;
		}
		place.column += (unsigned int)length;
		if (*at == '\n') {
			place.line++;
			place.column = 1;
		}
	}
	return true;
}

static int parse_source(void *data)
{
	struct source *source = data;

	/* 2 means out of memory. Bison also returns it for a stack overflow, but reports an error
	 * first. */
	if (policy_yyparse(source) == 2 && source->parser->errors->nr == 0)
		return -ENOMEM;
	return 0;
}

void text_read(struct parser *parser, const char *file, const char *text, size_t bytes,
	       struct syntax_file *syntax)
{
	struct source source = {.parser = parser, .file = file, .line = 1, .column = 1};
	int r;

	if (!check_text(parser, file, text, bytes))
		return;
	source.given = T_SEPARATOR;
	source.syntax = syntax;
	if (syntax)
		source.offset = syntax->root.span.begin;
	if (policy_scan_lex_init_extra(&source, &source.scanner) != 0)
		out_of_memory();
	policy_scan__scan_bytes(text, (int)bytes, source.scanner);
	r = arena_try(parse_source, &source);
	policy_scan_lex_destroy(source.scanner);
	if (r < 0)
		out_of_memory();
}

/* SPDX-License-Identifier: GPL-2.0 */
/* The tokens of the text form. text_read.c handles the cases that need context: where a statement
 * ends, and which comma belongs to a list of ports. */

%option reentrant prefix="policy_scan_" extra-type="struct source *"
%option noyywrap nounput noinput nodefault never-interactive 8bit warn
  /* Full tables with equivalence classes take half the time of compressed tables. */
%option full ecs

/* After `vport` and after '=' every word is literal, even a keyword, a number or a wildcard. */
%x LITERAL
/* `vm` is also a valid name, so after it a keyword stays one. */
%x AFTER_VM

%{
#include "policy/language/source.h"
#include "policy/language/grammar.tab.h"

#define YY_USER_ACTION                                                                 \
	{                                                                              \
		yyextra->token.place.line = yyextra->line;                             \
		yyextra->token.place.column = yyextra->column;                         \
		yyextra->token.place.span.begin = yyextra->offset;                     \
		yyextra->offset += (uint32_t)yyleng;                                   \
		yyextra->token.place.span.end = yyextra->offset;                       \
		yyextra->token.text = NULL;                                            \
		yyextra->column += (unsigned int)yyleng;                               \
	}

/* Returns the text that has just matched to the input. */
#define SCAN_AGAIN()                                                                   \
	do {                                                                           \
		yyextra->column -= (unsigned int)yyleng;                               \
		yyextra->offset -= (uint32_t)yyleng;                                   \
		yyless(0);                                                             \
	} while (0)

static int text_token(struct source *source, int kind, const char *text, size_t bytes)
{
	source->token.text = arena_copy(&source->parser->policy->arena, text, bytes);
	return kind;
}

static int string_token(struct source *source, const char *text, size_t bytes)
{
	char *copy = arena_alloc(&source->parser->policy->arena, bytes);
	size_t length = 0;

	for (size_t i = 1; i + 1 < bytes; i++) {
		i += text[i] == '\\';
		copy[length++] = text[i];
	}
	source->token.text = copy;
	return T_STRING;
}

static int wrong_token(struct source *source, const char *what, const char *text)
{
	parser_error(source->parser, &source->token.place, what, text);
	return T_POLICY_YYerror;
}
%}

DIGIT   [0-9]
HEX     [0-9A-Fa-f]
WORD    [A-Za-z0-9_][A-Za-z0-9_.-]*
KEY     [A-Za-z0-9_][A-Za-z0-9_./-]*
IP4     {DIGIT}+\.{DIGIT}+\.{DIGIT}+\.{DIGIT}+
IP6     {HEX}*:{HEX}*:[0-9A-Fa-f:.]*
BLANK   [ \t\r]

%%

<*>{BLANK}+                     ;
<*>"#"[^\n]*                    source_add_comment(yyextra, yyextra->token.place.span);
<*>\n                           {
	BEGIN(INITIAL);
	yyextra->line++;
	yyextra->column = 1;
	return '\n';
}

<*>\"([^"\\\n]|\\["\\])*\"      {
	BEGIN(INITIAL);
	return string_token(yyextra, yytext, (size_t)yyleng);
}
  /* An unterminated string ends at '}', or its block would swallow the rest of the file. */
<*>\"([^"\\\n}]|\\["\\])*\\?    {
	BEGIN(INITIAL);
	return wrong_token(yyextra,
			   "a string ends with '\"' on its own line; in it write \\\" and \\\\%s",
			   "");
}

<LITERAL>[^ \t\r\n(){},;"#=]+   {
	BEGIN(INITIAL);
	return text_token(yyextra, T_WORD, yytext, (size_t)yyleng);
}
<AFTER_VM>[A-Za-z0-9_.:*?-]+    {
	BEGIN(INITIAL);
	if (!source_keyword(yytext))
		return text_token(yyextra, T_WORD, yytext, (size_t)yyleng);
	SCAN_AGAIN();
}
<LITERAL,AFTER_VM>.             {
	SCAN_AGAIN();
	BEGIN(INITIAL);
}

";"                             return T_SEPARATOR;
[{}(),/]                        return (unsigned char)*yytext;
"="                             {
	BEGIN(LITERAL);
	return '=';
}
{KEY}{BLANK}*"="                {
	BEGIN(LITERAL);
	return text_token(yyextra, T_TAG_KEY, yytext, strcspn(yytext, " \t\r="));
}

{DIGIT}+                        return text_token(yyextra, T_NUMBER, yytext, (size_t)yyleng);
{DIGIT}+-{DIGIT}+               return text_token(yyextra, T_RANGE, yytext, (size_t)yyleng);
{DIGIT}+(ms|s|m|h|d)            return text_token(yyextra, T_DURATION, yytext, (size_t)yyleng);
{DIGIT}+\.[0-9.]*("/"{DIGIT}+)? |
({IP4}|{IP6})-({IP4}|{IP6})     |
{IP6}("/"{DIGIT}+)?             {
	return text_token(yyextra, T_ADDRESS, yytext, (size_t)yyleng);
}
  /* A key as Kubernetes has them, without a value: "app.kubernetes.io/name". */
[A-Za-z][A-Za-z0-9_-]*\.{WORD}"/"{KEY} {
	return text_token(yyextra, T_STRING, yytext, (size_t)yyleng);
}
{WORD}":"                       return text_token(yyextra, T_LABEL, yytext, (size_t)yyleng - 1);
{WORD}                          {
	const struct word *keyword = source_keyword(yytext);

	if (strcmp(yytext, "vm") == 0)
		BEGIN(AFTER_VM);
	if (!keyword)
		return text_token(yyextra, T_WORD, yytext, (size_t)yyleng);
	if (keyword->value == T_VPORT)
		BEGIN(LITERAL);
	yyextra->token.text = keyword->name;
	return keyword->value;
}

(\xc2\xa0)+ {
	return wrong_token(yyextra, "this is a %s: write an ordinary one", "no-break space");
}
[\x80-\xff]+                    |
.                               return wrong_token(yyextra, "unexpected '%.40s'", yytext);

%%

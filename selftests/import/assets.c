// SPDX-License-Identifier: GPL-2.0
/* Tests the reader of inventories: its formats, the choice of columns, and the places of errors. */
#include "common/base/log.h"
#include "import/assets.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;

/* Reads words such as "tag:KEY=COLUMN" and "ip:COLUMN". */
static struct asset_columns columns_of(const char *options)
{
	struct asset_columns columns = {};

	for (char *rest = arena_strdup(&arena, options); rest && *rest;) {
		char *value = strsep(&rest, " ");
		const char *option = strsep(&value, ":");

		if (streq(option, "name")) {
			columns.name = value;
		} else if (streq(option, "ip")) {
			*list_push(&arena, &columns.ips) = value;
		} else {
			struct string_map *map =
				streq(option, "tag") ? &columns.tags : &columns.lists;
			const char *key = strsep(&value, "=");

			*list_push(&arena, map) = (struct string_entry){key, value};
		}
	}
	return columns;
}

/* Returns the assets as text, or the error. The input has ' for ". */
static const char *read_text(const char *input, const char *options)
{
	const struct asset_columns columns = columns_of(options);
	char *file = arena_strdup(&arena, input);
	struct string_list words = {};
	struct assets assets;
	int r;

	for (char *quote = file; (quote = strchr(quote, '\''));)
		*quote = '"';
	r = assets_read(&arena, "f", file, strlen(file), &columns, &assets);
	if (r < 0)
		return arena_strdup(&arena, failure_text(r));
	list_for_each (asset, &assets) {
		*list_push(&arena, &words) = text("%u:%s", asset->line, asset->name);
		list_for_each (tag, &asset->tags)
			*list_push(&arena, &words) = tag->value
							     ? text("%s=%s", tag->key, tag->value)
							     : text("-%s", tag->key);
		list_for_each (ip, &asset->ips)
			*list_push(&arena, &words) = *ip;
		if (asset->network)
			*list_push(&arena, &words) = text("in(%s)", asset->network);
	}
	list_for_each (column, &assets.unused)
		*list_push(&arena, &words) = text("[%s]", *column);
	return strings_joined(&arena, &words, " ");
}

static const struct {
	const char *name, *input, *options, *wanted;
} cases[] = {
	{"each column is a tag, and an empty cell removes it",
	 "name,app,env\na,web,\nb, db ,prod\n", "", "2:a app=web -env 3:b app=db env=prod"},
	{"a spreadsheet has a mark, semicolons and empty rows",
	 "\xef\xbb\xbfName;app;\r\n\r\na;'x, y';\r\n;;\r\n", "", "3:a app=x, y"},
	{"the rows of a VM's NICs are joined",
	 "name,ip,app\na,10.0.0.1,x\nb,10.0.0.2,y\na,10.1.0.1,x", "",
	 "2:a app=x 10.0.0.1 10.1.0.1 3:b app=y 10.0.0.2"},
	{"rows that disagree stay apart", "name,ip,app\na,10.0.0.1,x\na,10.1.0.1,y", "",
	 "2:a app=x 10.0.0.1 3:a app=y 10.1.0.1"},
	{"a sheet of RVTools has templates, stopped VMs and names with blanks",
	 "VM;Powerstate;Template;Folder;IPv4 Address;IPv6 Address\n"
	 "Web 1;poweredOn;False;p;10.0.0.1;fe80::1, fd00::1\nWeb 1;poweredOn;False;p;10.1.0.1;\n"
	 "gold;poweredOff;True;t;;\nold;poweredOff;False;p;unknown;",
	 "tag:folder=Folder", "2:Web_1 folder=p 10.0.0.1 fd00::1 10.1.0.1 5:old folder=p"},
	{"its headers may have any case",
	 "vm,POWERSTATE,template,ipv4 address\nWeb "
	 "1,poweredOn,False,10.0.0.1\ngold,poweredOff,True,",
	 "", "2:Web_1 10.0.0.1"},
	{"tabs separate cells", "name\tapp\tenv\na\t\tx", "", "2:a -app env=x"},
	{"addresses, networks and whole tags have their columns",
	 "name,IP,network,tags\na,'10.0.0.5/24, FD00::1/64 10.0.0.5',acme,'x=1,y=2'", "",
	 "2:a x=1 y=2 10.0.0.5 fd00::1 in(acme)"},
	{"a cell may span lines, and the other columns are named",
	 "Name,Notes,IP Address,Role,Tags\na,'1\n''2''',10.0.0.1,Web,'p, q'\nb,,,,\n",
	 "tag:role=role list:labels=tags ip:ip_address",
	 "2:a role=Web labels=p;q 10.0.0.1 4:b -role -labels [Notes]"},
	{"a column with a dot is no path", "name,app,app.kind\na,1,2", "", "2:a app=1 app.kind=2"},
	{"an array of JSON",
	 "[\n{'name':'a','n':7,'b':true},\n\n{'name':'b','n':null,'tags':{'x':['1','2']}}]", "",
	 "2:a n=7 b=true 4:b -n x=1;2"},
	{"JSON Lines", "{'id':'pve/1','app':'x'}\n{'id':'pve/2'}\n", "name:id",
	 "1:pve/1 app=x 2:pve/2"},
	{"pages of an API, with paths",
	 "{'count':2,'next':'u','results':[\n{'name':'a','role':{'id':1,'slug':'web'},'tags':[{'"
	 "slug':'p'},"
	 "{'slug':'q'}],'vcpus':2.0}]}\n{'count':2,'results':[\n{'name':'b','role':null,'tags':[]}]"
	 ",'next':null}",
	 "tag:role=role.slug tag:labels=tags.slug",
	 "2:a role=web labels=p;q 4:b -role -labels [the rest of role] [vcpus]"},

	{"a last page is missing", "{'count':2,'next':'u','results':[{'name':'a'}]}", "",
	 "f: it names a next page, so it is only a part of a longer list: append the other pages, "
	 "in their order"},
	{"a first page is missing", "{'count':2,'next':null,'results':[{'name':'a'}]}", "",
	 "f: it has only 1 of the 2 rows that it counts: it is cut off, or lacks a page"},
	{"an empty file", "name,app\n", "", "f: there are no rows"},
	{"a short row", "name,app\na,1\nb\n", "",
	 "f:3: the row has 1 cells between commas, but line 1 has 2"},
	{"a sorted header", "a,1\nname,app\nz,2", "",
	 "f:1: a whole row stands above the header: move it down, or leave an empty line below a "
	 "title"},
	{"a value without a column", "name,\na,1\n", "", "f:2: column 2 has a value, but no name"},
	{"a repeated column", "name,app,app\n", "", "f:1: two columns have the name \"app\""},
	{"columns that differ in case", "name,app,App\na,1,2", "tag:app=app",
	 "f:2: app may mean \"app\" or \"App\""},
	{"an open quote", "name,app\na,'x\n\n", "", "f:2: a quote is not closed"},
	{"text after a quote", "name,app\na,'x'y", "",
	 "f:2: text follows the closing quote of a cell"},
	{"Latin-1", "name,app\na,\xe9\n", "",
	 "f:2: the text is not UTF-8: save it in that encoding"},
	{"a row without a name", "name,app\n,x", "",
	 "f:2: the row has no name in the column \"name\"; see --name"},
	{"a misspelt column", "name,app\na,x", "tag:app=ap", "f:2: no row has the column \"ap\""},
	{"a misspelt member", "[{'name':'a','role':null},{'name':'b','role':{'slug':'x'}}]",
	 "tag:role=role.slgu", "f:1: no row has the column \"role.slgu\""},
	{"a column that is no key", "name,IP Address\na,10.0.0.1", "",
	 "f:2: the column \"IP Address\" cannot be a tag as it is; choose the tags by --tag "
	 "KEY=COLUMN"},
	{"an object for a tag", "{'name':'a','role':{}}", "tag:role=role",
	 "f:1: role is not a text; for an object, name a member, as in role.name"},
	{"a number with a point, as NetBox's vcpus", "{'name':'a','cpus':2.0,'load':0.5}", "",
	 "1:a cpus=2 load=0.5"},
	{"labels without keys", "name,tags\na,pci", "",
	 "f:2: \"pci\" is not KEY=VALUE; for such labels, give --list KEY=tags"},
	{"a tag twice", "name,app,tags\na,1,app=2", "", "f:2: the tag app is given twice"},
	{"a tag of dfw", "name,dfw-quarantine\na,", "",
	 "f:2: the tag dfw-quarantine belongs to dfw itself"},
	{"a subnet", "name,ip\na,10.0.0.0/24", "",
	 "f:2: 10.0.0.0/24 is a whole subnet; put it into a group"},
	{"a range", "name,ip\na,10.0.0.1-10.0.0.9", "",
	 "f:2: \"10.0.0.1-10.0.0.9\" is not an IP address"},
	{"a wrong length", "name,ip\na,10.0.0.1/33", "",
	 "f:2: \"10.0.0.1/33\" has an invalid length"},
	{"broken JSON", "[{'name':'a'},\n{'name':\n}]", "", "f:3: unexpected token near '}'"},
	{"a missing comma", "[{'name':'a'}\n{'name':'b'}]", "", "f:2: ',' or ']' is expected"},
	{"a row that is no object", "[\n'a']", "", "f:2: each row must be an object"},
};

/* ---- Random tables --------------------------------------------------------------------------- */

#define ROWS	5
#define COLUMNS 3

static const char *random_cell(void)
{
	char *cell = arena_alloc(&arena, 8);

	for (uint32_t i = below(7); i--;)
		cell[strlen(cell)] = "ab \",;\t\r\n"[below(9)];
	return cell;
}

static void write_cell(FILE *out, const char *cell)
{
	if (!strpbrk(cell, " \",;\t\r\n") && one_in(2)) {
		fputs(cell, out);
		return;
	}
	fputc('"', out);
	for (; *cell; cell++)
		fprintf(out, "%s%c", *cell == '"' ? "\"" : "", *cell);
	fputc('"', out);
}

static bool reads_random_table(void)
{
	const char separator = ",;\t"[below(3)], *end = one_in(2) ? "\n" : "\r\n";
	const char *cells[ROWS][COLUMNS], *file;
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);
	struct table_rows rows;
	long starts[ROWS];

	fprintf(out, "n%1$c0%1$c1%1$c2", separator);
	for (int row = 0; row < ROWS; row++) {
		fputs(end, out);
		starts[row] = ftell(out);
		fputc('x', out);
		for (int column = 0; column < COLUMNS; column++) {
			cells[row][column] = random_cell();
			fputc(separator, out);
			write_cell(out, cells[row][column]);
		}
	}
	file = memory_stream_close(&stream, &arena);
	if (table_file_read(&arena, "f", file, strlen(file), NULL, &rows) < 0 || rows.nr != ROWS)
		return false;
	for (int row = 0; row < ROWS; row++) {
		unsigned int line = 1;

		for (long i = 0; i < starts[row]; i++)
			if (file[i] == '\n')
				line++;
		for (int column = 0; column < COLUMNS; column++)
			if (rows.items[row].line != line ||
			    !streq(json_text(rows.items[row].cells, text("%d", column)),
				   cells[row][column]))
				return false;
	}
	return true;
}

int main(void)
{
	log_set_level(LOG_CRIT);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		TEST(cases[i].name)
		{
			CHECK_TEXT(read_text(cases[i].input, cases[i].options), cases[i].wanted);
		}
	TEST("random cells of CSV are read back, with their lines")
	{
		random_state = 1;
		for (int i = 0; i < 2000; i++)
			if (!CHECK(reads_random_table()))
				break;
	}
	arena_free(&arena);
	return check_done();
}

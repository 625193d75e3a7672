// SPDX-License-Identifier: GPL-2.0
/* top: a live view of vports, flows, rules and drops. */
#include <sys/param.h>

#include "ctl/cli/error_output.h"
#include "ctl/cli/client.h"
#include "ctl/cli/output.h"
#include "common/base/json.h"
#include "ctl/commands/top_sample.h"
#include "common/base/clock.h"
#include "ctl/cli/options.h"

/* curses must be included after table.h, whose names clash with its macros. */
#define NCURSES_NOMACROS
#include <curses.h>

#define ESCAPE	     27
#define BACKSPACE    127
#define HEAD_LINES   2
#define NUMBER_WIDTH 7
#define MIN_WIDTH    2 /* other columns shrink to about this before an address is cut */
#define FIRST_MS     300
#define REST	     5 /* at most 1/REST of the time is spent reading counters */

struct top {
	const struct invocation *call;
	WINDOW *window; /* the whole screen */
	bool clustered;
	bool hosts; /* the cluster is shown, not only this host */
	struct top_view shown;
	size_t view;
	unsigned int column;
	bool reverse;
	bool paused;
	bool typing; /* the user is typing the filter */
	char filter[64];
	size_t first; /* the first row on the screen */
	int widths[TOP_TEXTS];
	struct top_sample sample;
	char *missing; /* error messages from the last sample */
	int wait_ms;
};

/* ---- The screen ------------------------------------------------------------------------------ */

__attribute__((format(printf, 4, 5))) static void print_at(const struct top *top, int y, int x,
							   const char *format, ...)
{
	va_list list;

	va_start(list, format);
	if (wmove(top->window, y, x) == OK)
		vw_printw(top->window, format, list);
	va_end(list);
}

/* Formats the row's numeric column `i` into `text`, and returns it. */
static const char *number_cell_text(const struct top_row *row, const struct top_view *view,
				    unsigned int i, char text[DURATION_TEXT_LEN])
{
	if (view->numbers[i].unit == TOP_AGO_MS)
		return duration_text(row->numbers[i] == UINT64_MAX ? -1 : (int64_t)row->numbers[i],
				     text);
	return quantity_text((uint64_t)(2 * row->values[i] + 1) / 2, text);
}

/* Returns the column's priority for being narrowed. Addresses stay whole as long as possible. */
static int width_to_spare(const struct top *top, unsigned int i)
{
	if (top->shown.texts[i].address)
		return MIN_WIDTH;
	return top->widths[i] - 1;
}

/* Fits the text columns to their content. Numbers always get their space, and the widest text is
 * cut first. Spare space follows the last text. */
static void choose_widths(struct top *top, size_t first, size_t nr)
{
	const struct top_view *view = &top->shown;
	unsigned int texts = view->nr_texts, widest;
	int capacity = getmaxx(top->window) - (int)(view->nr_columns - texts) * (NUMBER_WIDTH + 1) -
		       (int)texts;

	for (unsigned int i = 0; i < texts; i++) {
		size_t width = strlen(view->texts[i].title);

		for (size_t k = first; k < first + nr; k++)
			width = MAX(width, strlen(top->sample.items[k].texts[i]));
		top->widths[i] = (int)width;
		capacity -= (int)width;
	}
	for (; capacity < 0; capacity++) {
		widest = 0;
		for (unsigned int i = 1; i < texts; i++)
			if (width_to_spare(top, i) * 256 + top->widths[i] >
			    width_to_spare(top, widest) * 256 + top->widths[widest])
				widest = i;
		if (top->widths[widest] <= 1)
			break;
		top->widths[widest]--;
	}
	top->widths[texts - 1] += capacity > 0 ? capacity : 0;
}

/* Draws a row, or the column titles if `row` is NULL. */
static void draw_row(const struct top *top, int line, const struct top_row *row)
{
	const struct top_view *view = &top->shown;
	unsigned int texts = view->nr_texts;
	int x = 0;

	for (unsigned int i = 0; i < view->nr_columns && x < getmaxx(top->window); i++) {
		const int width =
			MIN(i < texts ? top->widths[i] : NUMBER_WIDTH, getmaxx(top->window) - x);
		char number[DURATION_TEXT_LEN];
		const char *text;

		if (row && i < texts)
			text = row->texts[i];
		else if (row)
			text = number_cell_text(row, view, i - texts, number);
		else if (i < texts)
			text = view->texts[i].title;
		else
			text = view->numbers[i - texts].title;
		if (!row && i == top->column)
			wattron(top->window, A_REVERSE);
		print_at(top, line, x, i < texts ? "%-*.*s" : "%*.*s", width, width, text);
		/* Mark a truncated address or name, which could be mistaken for another. */
		if (row && (int)strlen(text) > width)
			print_at(top, line, x + width - 1, "~");
		if (!row && i == top->column)
			wattroff(top->window, A_REVERSE);
		x += width + 1;
	}
}

static void draw_head(const struct top *top, size_t nr)
{
	char line[256];
	int used = 0;

	for (size_t i = 0; i < TOP_VIEWS && used < getmaxx(top->window); i++) {
		if (i == top->view)
			wattron(top->window, A_BOLD | A_UNDERLINE);
		print_at(top, 0, used, "%zu %s", i + 1, top_views[i].name);
		wattroff(top->window, A_BOLD | A_UNDERLINE);
		used += (int)strlen(top_views[i].name) + 4;
	}
	snprintf(line, sizeof(line), "%zu%s%s%s%s%s", nr, top->sample.more ? "+" : "",
		 top->filter[0] || top->typing ? "  /" : "", top->filter, top->typing ? "_" : "",
		 top->paused ? "  paused" : "");
	if (used < getmaxx(top->window))
		print_at(top, 0, used, "%.*s", getmaxx(top->window) - used, line);
	wattron(top->window, A_BOLD);
	draw_row(top, 1, NULL);
	wattroff(top->window, A_BOLD);
}

static void draw(struct top *top)
{
	size_t nr = top_arrange(&top->shown, &top->sample, top->filter, top->column, top->reverse);
	const int height = getmaxy(top->window), width = getmaxx(top->window);
	size_t lines = height > HEAD_LINES + 1 ? (size_t)height - HEAD_LINES - 1 : 0;

	if (top->first + lines > nr)
		top->first = nr - MIN(nr, lines);
	choose_widths(top, top->first, nr - top->first < lines ? nr - top->first : lines);
	werase(top->window);
	draw_head(top, nr);
	for (size_t i = 0; i < lines && top->first + i < nr; i++)
		draw_row(top, HEAD_LINES + (int)i, &top->sample.items[top->first + i]);
	wattron(top->window, A_REVERSE);
	print_at(top, height - 1, 0, "%-*.*s", width, width,
		 top->missing
			 ?: "1-4 view  h hosts  < > sort by  r reverse  / filter  p pause  q quit");
	wattroff(top->window, A_REVERSE);
	wrefresh(top->window);
}

/* ---- Keys ------------------------------------------------------------------------------------ */

/* Switches to a view, sorted by its main rate. */
static void choose_view(struct top *top, size_t view)
{
	top->view = view;
	top->shown = top_view_for(view, top->hosts);
	top->column = top->shown.nr_texts;
	/* The vports view's first numeric column is FLOWS, but it is sorted by PKT/S. */
	if (view == 0)
		top->column++;
	top->reverse = false;
	top->first = 0;
	top_sample_free(&top->sample);
}

static void type_filter(struct top *top, int key)
{
	size_t length = strlen(top->filter);

	if (key == '\n' || key == '\r' || key == KEY_ENTER)
		top->typing = false;
	else if (key == ESCAPE)
		top->typing = false, top->filter[0] = '\0';
	else if ((key == KEY_BACKSPACE || key == BACKSPACE || key == '\b') && length)
		top->filter[length - 1] = '\0';
	else if (key >= ' ' && key < BACKSPACE && length + 1 < sizeof(top->filter))
		memcpy(top->filter + length, (const char[]){(char)key, '\0'}, 2);
}

static void scroll_by(struct top *top, int rows)
{
	if (rows < 0 && top->first < (size_t)-rows)
		top->first = 0;
	else
		top->first += (size_t)rows;
}

/* Handles a key press. Returns false to quit. */
static bool take_pressed_key(struct top *top, int key)
{
	unsigned int columns = top->shown.nr_columns;

	if (top->typing && key != KEY_RESIZE) {
		type_filter(top, key);
		return true;
	}
	switch (key) {
	case 'q':
		return false;
	case '\t':
		choose_view(top, (top->view + 1) % TOP_VIEWS);
		break;
	case 'h':
		top->hosts = top->clustered && !top->hosts;
		choose_view(top, top->view);
		break;
	case '<':
	case KEY_LEFT:
		top->column = (top->column + columns - 1) % columns;
		break;
	case '>':
	case KEY_RIGHT:
		top->column = (top->column + 1) % columns;
		break;
	case 'r':
		top->reverse = !top->reverse;
		break;
	case 'p':
	case ' ':
		top->paused = !top->paused;
		break;
	case '/':
		top->typing = true;
		top->filter[0] = '\0';
		break;
	case ESCAPE:
		top->filter[0] = '\0';
		break;
	case KEY_UP:
		scroll_by(top, -1);
		break;
	case KEY_DOWN:
		scroll_by(top, 1);
		break;
	case KEY_PPAGE:
		scroll_by(top, -getmaxy(top->window) / 2);
		break;
	case KEY_NPAGE:
		scroll_by(top, getmaxy(top->window) / 2);
		break;
	case KEY_HOME:
		top->first = 0;
		break;
	default:
		if (key > '0' && (size_t)(key - '1') < TOP_VIEWS)
			choose_view(top, (size_t)(key - '1'));
	}
	return true;
}

/* ---- The loop -------------------------------------------------------------------------------- */

static void read_again(struct top *top)
{
	top_read(&top->shown, top->call, top->hosts, &top->sample);
	free(top->missing);
	top->missing = error_output_take();
	for (char *end = top->missing; end && (end = strchr(end, '\n'));)
		*end = ';';
}

static void watch_top(struct top *top)
{
	uint64_t now, took, due = 0;
	int key;

	do {
		now = monotonic_ns() / 1000000;
		if (!top->sample.time_ns || (!top->paused && now >= due)) {
			/* A new view has no rates yet, so read it again soon. Slow reads are spaced
			 * out, to limit the load on the hosts. */
			if (top->sample.time_ns)
				due = (uint64_t)top->wait_ms;
			else
				due = FIRST_MS;
			read_again(top);
			took = monotonic_ns() / 1000000 - now;
			due = now + MAX(due, took * REST);
		}
		draw(top);
		wtimeout(top->window, top->paused || due <= now ? top->wait_ms : (int)(due - now));
		key = wgetch(top->window);
	} while (key == ERR || take_pressed_key(top, key));
}

static size_t find_view(const char *name)
{
	size_t i = 0;

	while (i < TOP_VIEWS && strcmp(top_views[i].name, name) != 0)
		i++;
	return i;
}

static const char *check_view(const char *value)
{
	if (find_view(value) < TOP_VIEWS)
		return NULL;
	return "is not a view: use vports, flows, rules or drops";
}

/* Takes a first sample, which shows whether this host is in a cluster, and then reads the view that
 * is displayed first. */
static enum exit_status begin_top(struct top *top)
{
	_cleanup_json_ json_t *filter = given_arguments(top->call, "flow-list");
	const char *view = given_value(top->call, "--view");
	enum exit_status status;

	json_object_del(filter, "numeric");
	top->hosts = !given(top->call, "--local");
	status = top_read(&top_views[0], top->call, top->hosts, &top->sample);
	top->clustered = top->sample.clustered;
	top->hosts &= top->clustered;
	if (status == EXIT_DONE && json_object_size(filter)) {
		top_sample_free(&top->sample);
		status = top_read(&top_views[find_view("flows")], top->call, top->hosts,
				  &top->sample);
	}
	if (!view)
		view = json_object_size(filter) ? "flows" : "vports";
	choose_view(top, find_view(view));
	return status;
}

static enum exit_status run_top(const struct invocation *call)
{
	const char *interval = given_value(call, "--interval");
	struct top top = {.call = call,
			  .wait_ms = interval ? (int)(seconds_value(interval) * 1000) : 2000};
	enum exit_status status;
	SCREEN *screen;

	if (call->json || !isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO))
		return input_error(
			"top: needs a terminal; `dfwctl -j stats` and `dfwctl -j flow list` give "
			"programs the same data");
	snprintf(top.filter, sizeof(top.filter), "%s", string_or(given_value(call, "--match"), ""));
	status = begin_top(&top);
	if (status != EXIT_DONE)
		return status;
	error_output_free();
	screen = newterm(NULL, stdout, stdin);
	if (screen)
		top.window = newwin(0, 0, 0, 0);
	if (!top.window)
		return command_error("top: the terminal \"%s\" is not known here: try TERM=xterm",
				     getenv("TERM") ? getenv("TERM") : "");
	cbreak();
	noecho();
	keypad(top.window, true);
	curs_set(0);
	set_escdelay(50);
	error_output_mute(true);
	watch_top(&top);
	error_output_mute(false);
	endwin();
	delscreen(screen);
	top_sample_free(&top.sample);
	free(top.missing);
	forget_missing_hosts();
	return EXIT_DONE;
}

static const struct option_spec top_options[] = {
	{.name = "--view",
	 .argument = "VIEW",
	 .help = "the initial view: vports (default), flows, rules or drops",
	 .check = check_view},
	TEXT_OPTION("--host", "HOST", "only that host, or all"),
	NUMERIC_OPTION,
	FILTER_OPTIONS,
	TEXT_OPTION("--match", "TEXT", "only lines that contain this text"),
	SECONDS_OPTION("--interval", "S", "seconds between updates (2)"),
};

const struct command top_command = {
	.name = "top",
	OPTIONS(top_options),
	.help = "vports, flows, rules and drops by their rates, live",
	.details = "The keys 1 to 4 choose the view, < and > the sort column, and h between this "
		   "host and all. r reverses the order, / filters, p pauses and q quits.",
	.anywhere = true,
	.run = run_top,
};

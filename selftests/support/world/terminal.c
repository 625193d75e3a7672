// SPDX-License-Identifier: GPL-2.0
/* Replaces the keyboard of curses, see <terminal.h>. */
#include <curses.h>
#include <stdlib.h>
#include <string.h>

#include "selftests/support/world/terminal.h"
#include "selftests/support/world/world.h"

#define MAX_COLUMNS 200
#define MAX_ROWS    50

static struct {
	bool is_open;
	struct process *reader; /* waits for a key; NULL: none does */
	int key;
	char screen[MAX_ROWS * (MAX_COLUMNS + 1) + 1];
} terminal;

static void set_number(const char *variable, int number)
{
	char text[16];

	snprintf(text, sizeof(text), "%d", number);
	setenv(variable, text, 1);
}

/* curses is a shared library, so it reads the test's own environment. */
void terminal_open(int columns, int rows)
{
	if (columns > MAX_COLUMNS || rows > MAX_ROWS)
		world_fail("the terminal is too large");
	setenv("TERM", "vt100", 1);
	set_number("COLUMNS", columns);
	set_number("LINES", rows);
	terminal.is_open = true;
}

void terminal_close(void)
{
	terminal.is_open = false;
}

REPLACE(isatty, int, int fd)
{
	return terminal.is_open || REAL(isatty)(fd);
}

static void read_screen(WINDOW *window)
{
	char *end = terminal.screen;

	for (int row = 0; row < getmaxy(window); row++) {
		int length = mvwinnstr(window, row, 0, end, MAX_COLUMNS);

		while (length > 0 && end[length - 1] == ' ')
			length--;
		if (length > 0)
			end = stpcpy(end + length, "\n");
	}
	*end = '\0';
}

static bool is_pressed(void *data UNUSED)
{
	return !terminal.reader;
}

REPLACE(wgetch, int, WINDOW *window)
{
	read_screen(window);
	terminal.reader = self;
	turn_wake(&processes[0], world_ns); /* the test */
	turn_wait(is_pressed, NULL, NEVER);
	return terminal.key;
}

static bool wants_key(void *data UNUSED)
{
	return terminal.reader;
}

bool terminal_wait(void)
{
	return turn_wait(wants_key, NULL, world_ns + 60 * SECOND);
}

void terminal_press_last(int key)
{
	if (terminal.reader)
		turn_wake(terminal.reader, world_ns);
	terminal.reader = NULL;
	terminal.key = key;
}

bool terminal_press(int key)
{
	terminal_press_last(key);
	return terminal_wait();
}

const char *terminal_screen(void)
{
	return terminal.screen;
}

/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_WORLD_TERMINAL_H
#define SELFTESTS_WORLD_TERMINAL_H

/* A terminal for one program of the world. The program draws with the real curses. The test presses
 * the keys, and reads the screen. */

/* Not a key: the program's wait for a key ends, as after its timeout. */
#define TERMINAL_TIMEOUT (-1)

/* Makes the standard streams of all programs a terminal, until terminal_close(). */
void terminal_open(int columns, int rows);
void terminal_close(void);
/* Waits until the program wants a key. Returns false if it does not do so. */
bool terminal_wait(void);
/* Presses a key, and waits until the program wants the next one. */
bool terminal_press(int key);
/* Presses the key that ends the program. */
void terminal_press_last(int key);
/* Returns the screen's text when the program last wanted a key, without empty lines. */
const char *terminal_screen(void);

#endif

// SPDX-License-Identifier: GPL-2.0
/* Reads input files, and asks the user for confirmation. */
#include "common/base/file.h"
#include "ctl/cli/input.h"

enum exit_status input_read(const char *file, size_t longest, char **text, size_t *nr)
{
	int r = file_read_input(file, longest, text, nr);

	if (r == 0)
		return EXIT_DONE;
	if (r == -EFBIG && longest >= 1 << 20)
		return input_error("%s: the file is larger than %zu MiB", file, longest >> 20);
	print_error("%s: %s", file, strerror(-r));
	if (r == -ENOMEM)
		return EXIT_FAILED;
	return EXIT_INPUT;
}

bool input_person(void)
{
	return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
}

bool input_yes(void)
{
	char answer[8];

	fflush(stdout);
	return fgets(answer, sizeof(answer), stdin) && (answer[0] == 'y' || answer[0] == 'Y');
}

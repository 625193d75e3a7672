// SPDX-License-Identifier: GPL-2.0
/*
 * Gives each file of the named folders to a fuzzer once, in place of libFuzzer. So `make check`
 * runs the fuzzers over their corpora with the objects of the unit tests. A fuzzer that makes its
 * own seeds writes them into the first folder.
 */
#include <glob.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

int LLVMFuzzerInitialize(int *argc, char ***argv) __attribute__((weak));
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
size_t LLVMFuzzerMutate(uint8_t *data, size_t bytes, size_t capacity);

/* A fuzzer's own mutator refers to this function, and only libFuzzer calls that mutator. */
size_t LLVMFuzzerMutate(uint8_t *data, size_t bytes, size_t capacity)
{
	(void)data, (void)bytes, (void)capacity;
	abort();
}

static void replay(const char *path)
{
	FILE *file = fopen(path, "rb");
	struct stat status;
	uint8_t *data;
	size_t bytes;

	if (!file || fstat(fileno(file), &status) < 0) {
		perror(path);
		exit(EXIT_FAILURE);
	}
	/* The buffer has the input's size, so that the sanitizer sees a read past its end. */
	bytes = (size_t)status.st_size;
	data = malloc(bytes);
	if (!data || fread(data, 1, bytes, file) != bytes)
		abort();
	fclose(file);
	LLVMFuzzerTestOneInput(data, bytes);
	free(data);
}

int main(int argc, char **argv)
{
	size_t nr = 0;

	if (LLVMFuzzerInitialize)
		LLVMFuzzerInitialize(&argc, &argv);
	for (int i = 1; i < argc; i++) {
		char pattern[PATH_MAX];
		glob_t files = {};

		snprintf(pattern, sizeof(pattern), "%s/*", argv[i]);
		glob(pattern, 0, NULL, &files);
		for (size_t j = 0; j < files.gl_pathc; j++, nr++)
			replay(files.gl_pathv[j]);
		globfree(&files);
	}
	printf("%s - the %zu inputs of the corpus do no harm\n", nr ? "ok" : "not ok", nr);
	return nr ? EXIT_SUCCESS : EXIT_FAILURE;
}

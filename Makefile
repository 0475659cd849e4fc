# SPDX-License-Identifier: Apache-2.0
# The entry points of the build; README.md lists them. CMake does the work.
include tools/versions.sh
JOBS ?= $(shell nproc)
B ?= build
CMAKE_FLAGS ?=
prefix ?= $(PREFIX)
MAKEFLAGS += --no-print-directory

.PHONY: all deps demo quick preflight test test-all coverage check format reference bench fuzz soak clean installed install package portable release

# Ninja starts the compiler with less overhead than make. A folder keeps the generator that it was made with.
all: deps
	@$$(command -v ninja >/dev/null && echo env CMAKE_GENERATOR=$${CMAKE_GENERATOR:-Ninja}) \
		cmake -S . -B $(B) $(CMAKE_FLAGS) >/dev/null
	@cmake --build $(B) -j $(JOBS) --target drover
	@cat $(B)/left-out.txt >&2

# Installs what is missing, and nothing when all is there.
deps:
	@DEPS_FOLDER=$(B) tools/deps.sh build

installed: all
	@cmake --build $(B) -j $(JOBS) --target installed

install: installed
	DESTDIR="$(DESTDIR)" cmake --install $(B) $(if $(prefix),--prefix "$(prefix)")

package: installed
	@tools/deps.sh package
	@packaging/deb.sh $(B) $(B)/packages

portable: installed
	@tools/deps.sh package
	@packaging/portable.sh $(B) $(B)/packages

# Everything that a release has, for x86-64 and arm64, in $(B)/release. Needs root and micromamba.
release:
	@tools/deps.sh release
	@JOBS=$(JOBS) packaging/release.sh $(B)

demo:
	@DEPS_FOLDER=$(B) tools/deps.sh build demo
	@$(MAKE) all
	@cmake --build $(B) -j $(JOBS) --target drover-sample
	@tests/e2e/demo.sh $(B)

# For the time between two edits. BASE=COMMIT chooses which files count as changed.
quick:
	@tools/deps.sh build test check
	@tools/check.sh --changed $(BASE)
	@tests/run.sh quick

# Before every submission: what usually fails in CI, in at most ten minutes. It takes BASE too.
preflight:
	@tools/deps.sh build test check
	@tests/support/conda.sh install drivers
	@failed=0; tools/check.sh --changed $(BASE) || failed=1; tests/run.sh preflight || failed=1; \
		tools/reference.py --check build/core/drover || failed=1; exit $$failed

# ONLY=PATTERN chooses tests, here and in test-all. AS_SHIPPED=1 uses the optimised build of test-all.
# FAILED=1 chooses what failed the last time, here and in every other target that tests or checks.
ifeq ($(filter test-all,$(MAKECMDGOALS)),)
test:
	@tools/deps.sh build test
	@tests/run.sh core $(if $(AS_SHIPPED),--as-shipped) $(if $(ONLY),'$(ONLY)')
else
test: test-all # which has all of these tests, so that one run serves both
	@:
endif

test-all:
	@tools/deps.sh build test-all package
	@for source in conda debian13 prometheus; do tests/support/$$source.sh install || exit; done
	@tests/run.sh all $(if $(ONLY),'$(ONLY)')

check:
	@tools/deps.sh build test check
	@tools/check.sh

format:
	@clang-format-$(CLANG_VERSION) -i $$(git ls-files --cached --others --exclude-standard '*.c' '*.h')

# Writes the generated pages of docs/reference. `make check` fails when they are out of date.
reference:
	@tools/deps.sh build test
	@program=$$(python3 -B tests/builds.py) && tools/reference.py "$$program"

bench:
	@tools/deps.sh build test-all bench
	@bench/run.sh

fuzz:
	@tools/deps.sh build test check
	@tests/fuzz/run.sh 600

# SLICE=NAME runs one slice, and SLICE=list names them.
soak:
ifneq ($(SLICE),list)
	@tools/deps.sh build test-all demo check package release
	@for source in conda debian13 prometheus; do tests/support/$$source.sh install || exit; done
	@tests/support/conda.sh install newest-mongodb
	@tests/support/opensearch_server.py install
endif
	@tests/run.sh soak $(if $(SLICE),--slice $(SLICE))
	$(if $(SLICE),,@$(MAKE) coverage)

coverage:
	@tools/deps.sh build test-all
	@for source in conda debian13 prometheus; do tests/support/$$source.sh install || exit; done
	@find build/coverage -name '*.gcda' -delete 2>/dev/null || true
	@tests/run.sh coverage $(ONLY); code=$$?; tools/coverage.py build/coverage && exit $$code

clean:
	rm -rf build

# SPDX-License-Identifier: Apache-2.0
# The build of drover: one library, one program, the tests. The Makefile has the entry points.
cmake_minimum_required(VERSION 4.4)
file(STRINGS src/base/version.h VERSION_LINE REGEX "^#define DROVER_VERSION ")
string(REGEX MATCH "[0-9.]+" VERSION_NUMBER "${VERSION_LINE}")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS src/base/version.h)
# Line numbers are enough for a backtrace, and compile a fifth faster. A Debug build also describes the variables.
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g1" CACHE STRING "The compiler's options for the default build type")
project(drover VERSION ${VERSION_NUMBER} LANGUAGES C)
file(STRINGS tools/versions.sh TOOL_VERSIONS REGEX "=[0-9]+$")
string(REGEX REPLACE ".*GCC_VERSION=([0-9]+).*" "\\1" OLDEST_GNU "${TOOL_VERSIONS}")
string(REGEX REPLACE ".*CLANG_VERSION=([0-9]+).*" "\\1" OLDEST_Clang "${TOOL_VERSIONS}")
if(CMAKE_C_COMPILER_VERSION VERSION_LESS "${OLDEST_${CMAKE_C_COMPILER_ID}}")
    message(FATAL_ERROR "drover needs GCC ${OLDEST_GNU} or Clang ${OLDEST_Clang}, but ${CMAKE_C_COMPILER} has version "
                        "${CMAKE_C_COMPILER_VERSION}. tools/toolchain.sh installs GCC; then run make clean.")
endif()

option(DROVER_STORE_SQLITE "Store adapter for SQLite files" ON)
option(DROVER_STORE_REDIS "Store adapter for Redis servers and clusters" ON)
option(DROVER_STORE_MONGODB "Store adapter for MongoDB routers and replica sets" ON)
option(DROVER_STORE_MARIADB "Store adapter for MariaDB and MySQL" ON)
option(DROVER_STORE_POSTGRES "Store adapter for PostgreSQL" ON)
option(DROVER_STORE_MANTICORE "Store adapter for Manticore (needs libmariadb)" ON)
option(DROVER_STORE_QDRANT "Store adapter for Qdrant (needs libcurl)" ON)
option(DROVER_STORE_OPENSEARCH "Store adapter for OpenSearch and Elasticsearch (needs libcurl)" ON)
option(DROVER_S3 "Archives in S3 (needs libcurl, OpenSSL and expat)" ON)
option(DROVER_TOKENSERVER "drover tokenserver purge (needs libcurl and OpenSSL)" ON)
option(DROVER_API "The HTTP API: drover serve" ON)
option(DROVER_RAFT "The catalog's peer: consensus over libraft and libuv" ON)
option(DROVER_GRPC "The catalog's gRPC interface: drover serve --grpc-listen" ON)
option(DROVER_REQUIRE_PARTS "Fail if a part that is switched on lacks a library" OFF)
option(DROVER_MODULES "Install database clients as modules that are loaded on demand" ON)
option(DROVER_FAULTS "Named fault points, for tests only" OFF)
option(DROVER_TESTS "Build the test programs" OFF)
option(DROVER_BENCH "Build the benchmark programs" OFF)
option(DROVER_FUZZ "Build the harnesses of tests/fuzz with libFuzzer (clang)" OFF)
option(DROVER_WERROR "Warnings are errors" OFF)
set(DROVER_SANITIZE "" CACHE STRING "Empty, address or thread")

if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
# Assertions stay on in every build: stopping beats deleting the wrong rows.
string(REPLACE "-DNDEBUG" "" CMAKE_C_FLAGS_RELWITHDEBINFO "${CMAKE_C_FLAGS_RELWITHDEBINFO}")
string(REPLACE "-DNDEBUG" "" CMAKE_C_FLAGS_RELEASE "${CMAKE_C_FLAGS_RELEASE}")

add_compile_options(-pipe -fstack-protector-strong)
if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
    # Otherwise {0} clears only a union's first member. protobuf-c's messages would then hold pointers that it frees.
    add_compile_options(-fzero-init-padding-bits=all)
endif()
# The search for warnings takes a tenth of the build, so only builds for work on the code pay for it.
if(DROVER_WERROR OR DROVER_TESTS OR DROVER_FUZZ OR CMAKE_BUILD_TYPE STREQUAL "Debug")
    add_compile_options(-Wall -Wextra -Wconversion -Wshadow -Wvla -Wformat=2 -Wno-format-nonliteral
                        -Wno-unused-parameter)
    if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
        add_compile_options(-Wno-format-truncation) # bounded messages are cut on purpose
    endif()
endif()
if(DROVER_WERROR)
    add_compile_options(-Werror)
endif()
if(DROVER_SANITIZE STREQUAL "address")
    # Undefined behaviour traps, and ASan reports the stack. UBSan's messages would be 18 MB of data, which every
    # process has to register and to search for leaks.
    add_compile_options(-fsanitize=address,undefined -fsanitize-trap=undefined -fno-omit-frame-pointer)
    add_link_options(-fsanitize=address)
    if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
        # GCC misaligns libbson's types in the stack frames that ASan keeps after a return.
        file(GLOB_RECURSE WITH_BSON src/adapters/mongodb/*.c tests/*.c)
        set_property(SOURCE ${WITH_BSON} APPEND PROPERTY COMPILE_OPTIONS --param=asan-use-after-return=0)
    endif()
elseif(DROVER_SANITIZE STREQUAL "thread")
    add_compile_options(-fsanitize=thread -fno-omit-frame-pointer)
    add_link_options(-fsanitize=thread)
elseif(NOT DROVER_SANITIZE STREQUAL "")
    message(FATAL_ERROR "DROVER_SANITIZE is '${DROVER_SANITIZE}'; use address, thread or nothing")
endif()
if(DROVER_FUZZ)
    add_compile_options(-fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=undefined)
    add_link_options(-fsanitize=address,undefined)
endif()

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)

file(GLOB_RECURSE DROVER_SOURCES CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} src/*.c)
list(FILTER DROVER_SOURCES EXCLUDE REGEX "^src/drover/main|_loader[.]c$")
include(tools/parts.cmake)

# The messages of gRPC: C code made from api/proto, included as <api_proto/points.pb-c.h>.
set(PROTO_SOURCES "")
if(DROVER_GRPC)
    set(PROTO_FOLDER ${CMAKE_BINARY_DIR}/generated/api_proto)
    file(MAKE_DIRECTORY ${PROTO_FOLDER})
    set(PROTO_FILES "")
    foreach(name json_with_int qdrant_common collections points qdrant drover_sharding)
        list(APPEND PROTO_FILES ${CMAKE_SOURCE_DIR}/api/proto/${name}.proto)
        list(APPEND PROTO_SOURCES ${PROTO_FOLDER}/${name}.pb-c.c)
        list(APPEND PROTO_HEADERS ${PROTO_FOLDER}/${name}.pb-c.h)
    endforeach()
    add_custom_command(OUTPUT ${PROTO_SOURCES} ${PROTO_HEADERS}
        COMMAND ${PROTOC_C} --c_out=${PROTO_FOLDER} -I ${CMAKE_SOURCE_DIR}/api/proto ${PROTO_FILES}
        DEPENDS ${PROTO_FILES} ${PROTOC_C}
        COMMENT "Messages of gRPC from api/proto" VERBATIM)
    set_source_files_properties(${PROTO_SOURCES} PROPERTIES COMPILE_OPTIONS "-w;${libprotobuf-c_CFLAGS}")
endif()

# Text files as C strings: <text/cli/help/tasks.txt.h> defines tasks_txt[] from src/cli/help/tasks.txt.
# Unlike #embed, this gives literals that C can join, as SQL statements need.
file(GLOB_RECURSE TEXTS CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR}/src
    src/*.sql src/*.txt src/*.yaml)
foreach(text IN LISTS TEXTS)
    get_filename_component(name ${text} NAME)
    string(MAKE_C_IDENTIFIER ${name} name)
    set(header ${CMAKE_BINARY_DIR}/generated/text/${text}.h)
    add_custom_command(OUTPUT ${header}
        COMMAND ${CMAKE_COMMAND} -DFROM=${CMAKE_SOURCE_DIR}/src/${text} -DTO=${header} -DNAME=${name}
                -P ${CMAKE_SOURCE_DIR}/tools/embed.cmake
        DEPENDS src/${text} tools/embed.cmake VERBATIM)
    list(APPEND TEXT_HEADERS ${header})
endforeach()
add_custom_target(generated_sources DEPENDS ${PROTO_SOURCES} ${TEXT_HEADERS}) # also for tools that only read sources

add_library(libdrover STATIC ${DROVER_SOURCES} ${DESCRIPTIONS} ${PROTO_SOURCES})
add_dependencies(libdrover generated_sources)
target_include_directories(libdrover PUBLIC ${CMAKE_BINARY_DIR}/generated)
set_target_properties(libdrover PROPERTIES OUTPUT_NAME drover)
target_include_directories(libdrover PUBLIC src)
target_compile_definitions(libdrover PUBLIC _GNU_SOURCE _FILE_OFFSET_BITS=64 $<$<BOOL:${DROVER_FAULTS}>:DROVER_FAULTS>
    INTERFACE ${DROVER_PARTS})
# The same objects also make the modules, and a precompiled header suits only objects that have its options.
target_compile_options(libdrover PRIVATE -fPIC -fno-semantic-interposition)
if(DROVER_SANITIZE)
    # The plain build searches the same files for warnings, and without the false ones that sanitizers cause.
    get_target_property(options libdrover COMPILE_OPTIONS)
    list(FILTER options EXCLUDE REGEX "^-W")
    set_target_properties(libdrover PROPERTIES COMPILE_OPTIONS "${options}")
endif()
# Nearly every file reads these. `make check` compiles without them, and so finds a missing #include.
target_precompile_headers(libdrover PRIVATE <inttypes.h> <pthread.h> <stdio.h> <stdlib.h> <string.h>
    <base/clock.h> <base/json.h> <base/str.h>)
target_link_libraries(libdrover INTERFACE libraries PUBLIC Threads::Threads m)

add_executable(drover src/drover/main.c)
target_link_libraries(drover PRIVATE libdrover)
set_target_properties(drover PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
include(packaging/install.cmake)

# One Raft peer that takes commands on its standard input, for the catalog's tests and benchmark.
if(DROVER_RAFT AND (DROVER_TESTS OR DROVER_BENCH))
    add_executable(raft_peer tests/raft/raft_peer.c)
    target_link_libraries(raft_peer PRIVATE libdrover)
    target_include_directories(raft_peer PRIVATE tests)
endif()

add_executable(drover-sample EXCLUDE_FROM_ALL tests/support/sample.c)
target_link_libraries(drover-sample PRIVATE libdrover)

# These register what main() registers in the program.
file(GLOB REGISTER_SOURCES CONFIGURE_DEPENDS tests/support/register*.c)

if(DROVER_TESTS)
    file(GLOB_RECURSE TEST_STORES CONFIGURE_DEPENDS tests/support/store/*.c)
    add_library(support OBJECT ${TEST_STORES} ${REGISTER_SOURCES})
    target_link_libraries(support PUBLIC libdrover)
    target_include_directories(support PUBLIC tests/support)
    target_compile_definitions(support INTERFACE DROVER_TESTS_DIR="${CMAKE_SOURCE_DIR}/tests")
    enable_testing()
    pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)
    set_target_properties(drover-sample PROPERTIES EXCLUDE_FROM_ALL OFF)
    file(GLOB_RECURSE TESTS CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} tests/test_*.c)
    list(FILTER TESTS EXCLUDE REGEX "^tests/(conform|fuzz)/") # these have several sources
    # Leaves out the programs under `pattern` unless all the parts that follow are built.
    function(tests_need pattern)
        foreach(part IN LISTS ARGN)
            if(NOT DROVER_${part})
                list(FILTER TESTS EXCLUDE REGEX "^tests/(${pattern})")
            endif()
        endforeach()
        set(TESTS ${TESTS} PARENT_SCOPE)
    endfunction()
    tests_need("api/|cli/test_collection_cli" API)
    tests_need("raft/|collections/cluster/|api/test_catalog|cli/test_collection_cli" RAFT)
    tests_need("api/test_grpc" GRPC)
    tests_need("archive/test_s3|net/test_s3" S3)
    tests_need("adapters/redis/" STORE_REDIS)
    tests_need("adapters/mongodb/" STORE_MONGODB)
    tests_need("adapters/manticore/" STORE_MANTICORE)
    tests_need("sql/servers/|tokenserver/" STORE_MARIADB STORE_POSTGRES)
    tests_need("tokenserver/" TOKENSERVER)
    foreach(source IN LISTS TESTS)
        get_filename_component(name ${source} NAME_WE)
        add_executable(${name} ${source})
        target_link_libraries(${name} PRIVATE support PkgConfig::CMOCKA)
        target_include_directories(${name} PRIVATE tests)
        target_compile_options(${name} PRIVATE -O0) # optimising a test costs more than it saves
        # Tests find their scripts by __FILE__, which ccache would make relative.
        set_target_properties(${name} PROPERTIES C_COMPILER_LAUNCHER "")
        add_test(NAME ${name} COMMAND ${name})
        if(name MATCHES "^test_raft")
            add_dependencies(${name} raft_peer)
        endif()
    endforeach()
    file(GLOB TEST_CONFORM CONFIGURE_DEPENDS tests/conform/*.c)
    add_executable(test_conform ${TEST_CONFORM})
    target_link_libraries(test_conform PRIVATE support PkgConfig::CMOCKA)
    target_include_directories(test_conform PRIVATE tests)
    target_compile_options(test_conform PRIVATE -O0)
    set_target_properties(test_conform PROPERTIES C_COMPILER_LAUNCHER "")
    add_test(NAME test_conform COMMAND test_conform)
    set_tests_properties(test_conform PROPERTIES TIMEOUT 600)
endif()

if(DROVER_BENCH)
    file(GLOB BENCHES CONFIGURE_DEPENDS bench/bench_*.c)
    foreach(source IN LISTS BENCHES)
        get_filename_component(name ${source} NAME_WE)
        add_executable(${name} ${source} ${REGISTER_SOURCES})
        target_link_libraries(${name} PRIVATE libdrover)
    endforeach()
    if(DROVER_STORE_MONGODB)
        # What drover is compared with: nothing of drover in it.
        add_executable(mongo_loop bench/mongo_loop.c)
        target_link_libraries(mongo_loop PRIVATE libraries)
        target_compile_definitions(mongo_loop PRIVATE _GNU_SOURCE)
    endif()
endif()

# Both programs have every harness of tests/fuzz. They differ in what chooses the inputs.
function(add_fuzz_program name)
    file(GLOB harnesses CONFIGURE_DEPENDS tests/fuzz/fuzz_*.c)
    add_executable(${name} tests/fuzz/harness.c tests/fuzz/mutate.c ${harnesses} ${REGISTER_SOURCES} ${ARGN})
    if(NOT DROVER_RAFT)
        target_sources(${name} PRIVATE src/raft/transport_hello.c)
    endif()
    target_include_directories(${name} PRIVATE tests)
    target_compile_options(${name} PRIVATE -O0)
    set_source_files_properties(tests/fuzz/harness.c PROPERTIES
        COMPILE_DEFINITIONS FUZZ_CORPUS="${CMAKE_SOURCE_DIR}/tests/fuzz/corpus")
    target_link_libraries(${name} PRIVATE libdrover)
    target_link_options(${name} PRIVATE LINKER:--wrap=s3_send) # fuzz_s3_listing.c plays the server
endfunction()
if(DROVER_STORE_REDIS AND DROVER_STORE_MONGODB AND DROVER_STORE_MARIADB AND DROVER_STORE_POSTGRES
   AND DROVER_STORE_MANTICORE AND DROVER_S3)
    if(DROVER_FUZZ)
        add_fuzz_program(fuzzer tests/fuzz/libfuzzer.c)
        target_link_options(fuzzer PRIVATE -fsanitize=fuzzer)
    endif()
    if(DROVER_FUZZ OR DROVER_TESTS)
        add_fuzz_program(test_properties tests/fuzz/test_properties.c)
        add_test(NAME test_properties COMMAND test_properties)
    endif()
endif()

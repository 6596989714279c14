# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 4.4)
project(consumer C)

find_package(zmqnet 0.5 REQUIRED COMPONENTS static http test)

add_executable(shared main.c)
target_link_libraries(shared zmqnet::zmqnet)

add_executable(static main.c)
target_link_libraries(static zmqnet::static)

add_executable(votes ../../../examples/http/votes.c)
target_link_libraries(votes zmqnet::http)

add_executable(tally ../../../examples/tally.c)
target_link_libraries(tally zmqnet::test)

/**
 * For tests of programs that use quorate: a cluster of real nodes in the process of the test, without sockets, files
 * and threads, under virtual time.
 *
 * What is simulated is the machines: their clocks, disks and connections. The nodes are those of production, with
 * `threads: 0`. The same seed gives the same run, as long as the tested code takes nothing from outside of the cluster.
 */
export { simulate } from './simulate.ts';
export type { SimulateOptions } from './simulate.ts';
export { TestCluster } from './test-cluster.ts';
export type { NodeOrName, TestNodes } from './test-cluster.ts';
export type { TestClusterOptions } from './options.ts';
export type { TestNode, WithinOptions } from './test-node.ts';

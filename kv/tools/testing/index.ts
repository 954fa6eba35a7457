/**
 * `quorate/test`: a cluster of real nodes inside the test process, with virtual time and without sockets, files or
 * threads.
 *
 * Only the machines are simulated: their clocks, disks and connections. The nodes run the production code with
 * `threads: 0`. The same seed gives the same run, as long as the tested code takes no input from outside the cluster.
 */
export { simulate } from './simulate.ts';
export type { SimulateOptions } from './simulate.ts';
export { TestCluster } from './test-cluster.ts';
export type { NodeOrName, TestNodes } from './test-cluster.ts';
export type { TestClusterOptions } from './options.ts';
export type { TestNode, WithinOptions } from './test-node.ts';

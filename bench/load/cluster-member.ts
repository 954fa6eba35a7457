/**
 * A further member of the cluster under load: `cluster-member.js NUMBER EPMD_PORT SHAPE`. Reports its port
 * when it votes.
 */
import { startMember, type ClusterShape } from './cluster.ts';

const [number, epmdPort, shape] = process.argv.slice(2).map((text): unknown => JSON.parse(text));
process.on('disconnect', () => process.exit(0));
const quorate = await startMember(number as number, epmdPort as number, shape as ClusterShape);
process.send?.(quorate.node.port);

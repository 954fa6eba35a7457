/**
 * A further member of the cluster under load: `cluster-member.js NUMBER EPMD_PORT SHAPE DIRECTORY`. Reports its port
 * when it votes.
 */
import { startMember, type ClusterShape } from './cluster.ts';

const [number, epmdPort, shape = '', directory = ''] = process.argv.slice(2);
process.on('disconnect', () => process.exit(0));
const quorate = await startMember(Number(number), Number(epmdPort), JSON.parse(shape) as ClusterShape, directory);
process.send?.(quorate.node.port);

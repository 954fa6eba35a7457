/**
 * A forked member of the benchmark cluster: `cluster-member.js NUMBER EPMD_PORT SHAPE DIRECTORY`. It sends its port to
 * its parent when it is ready.
 */
import { startMember, type ClusterShape } from './cluster.ts';

const [number, epmdPort, shape = '', directory = ''] = process.argv.slice(2);
process.on('disconnect', () => process.exit(0));
const quorate = await startMember(Number(number), Number(epmdPort), JSON.parse(shape) as ClusterShape, directory);
process.send?.(quorate.node.port);

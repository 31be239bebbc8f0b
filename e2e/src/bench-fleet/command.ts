/**
 * The command `npm run bench:fleet`, which measures how the cost of a replica grows with the number of nodes and VMs.
 *
 * The replicas and etcd are real. The nodes run the agent's code for connections, HA leases and status reports in this
 * process. They have no QEMU, disks or watchdog, and confirm their network state without applying it.
 */
import os from 'node:os';
import { parseArgs } from 'node:util';
import { QUORATE_VERSION } from '@quorate/core/version';
import { log, readVersion } from '../bench-jobs/report';
import { type FleetSize, withFleet } from './fleet';
import { measureHistory } from './history';
import { MANIFEST_FLEET, measureManifests } from './manifests';
import { CREATED_VMS, measureFleet, measureSlowReplica } from './measurements';
import {
  compareFleets,
  formatSize,
  type MeasuredFleet,
  type Report,
  reportManifests,
  reportSlowReplica,
} from './results';

type Options = {
  readonly small: FleetSize;
  readonly large: FleetSize;
  readonly replicas: number;
  readonly run: (options: Options) => Promise<Report>;
  readonly needsHelp: boolean;
};

const DEFAULT_SIZES = { small: '5x10', large: '500x20' };
const USAGE = `Usage: npm run bench:fleet -- [options]

  --small NODESxVMS  the small fleet: its nodes, and the VMs on each node (default: ${DEFAULT_SIZES.small})
  --large NODESxVMS  the large fleet (default: ${DEFAULT_SIZES.large})
  --replicas 1|3     the number of replicas (default: 1)
  --slow-replica     run only the large fleet, with three replicas, and limit one of them to a tenth of a CPU
  --history          run only the large fleet, without and with the metrics history, and read a year of the history
  --manifests        only compare applying an unchanged manifest of 1,000 VMs with listing those VMs
`;

const parseSize = (option: string, text: string): FleetSize => {
  const [nodes = 0, vmsPerNode = 0] = /^\d+x\d+$/.test(text) ? text.split('x').map(Number) : [];
  if (nodes < 2 || nodes > 1_000 || vmsPerNode < 1 || vmsPerNode > 200 || nodes * vmsPerNode > 19_000)
    throw new Error(`--${option} must be NODESxVMS, with 2 to 1000 nodes, 1 to 200 VMs on each, and at most 19000 VMs`);
  return { nodes, vmsPerNode };
};

const parseOptions = (): Options => {
  const { values } = parseArgs({
    options: {
      small: { type: 'string', default: DEFAULT_SIZES.small },
      large: { type: 'string', default: DEFAULT_SIZES.large },
      replicas: { type: 'string', default: '1' },
      'slow-replica': { type: 'boolean', default: false },
      manifests: { type: 'boolean', default: false },
      history: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.replicas !== '1' && values.replicas !== '3') throw new Error('--replicas must be 1 or 3');
  const selectRun = (): Options['run'] => {
    if (values.manifests) return runManifests;
    if (values['slow-replica']) return runSlowReplica;
    return values.history ? runHistory : runFleets;
  };
  return {
    small: parseSize('small', values.small),
    large: parseSize('large', values.large),
    replicas: Number(values.replicas),
    run: selectRun(),
    needsHelp: values.help,
  };
};

const runFleets = async ({ small, large, replicas }: Options): Promise<Report> => {
  const run = async (size: FleetSize): Promise<MeasuredFleet> => {
    log(formatSize(size));
    const result = await withFleet({ ...size, replicas, extraVms: CREATED_VMS, hasNetworks: true }, measureFleet);
    for (const error of result.creations.errors.slice(0, 3)) log(`  a creation failed: ${error}`);
    return { ...size, ...result };
  };
  return compareFleets(await run(small), await run(large));
};

const runSlowReplica = async ({ large }: Options): Promise<Report> => {
  log(formatSize(large));
  return reportSlowReplica(
    large,
    await withFleet({ ...large, replicas: 3, extraVms: 0, hasNetworks: true }, measureSlowReplica),
  );
};

const runManifests = async ({ replicas }: Options): Promise<Report> =>
  reportManifests(await withFleet({ ...MANIFEST_FLEET, replicas, extraVms: 0 }, measureManifests));

const runHistory = ({ large, replicas }: Options): Promise<Report> => measureHistory({ ...large, replicas });

const describeRun = (): string =>
  [
    `Measured ${new Date().toISOString().slice(0, 10)} on ${os.cpus().length} × \`${os.cpus()[0]?.model}\`,`,
    `load average ${os.loadavg()[0]?.toFixed(1)} at the end. Quorate ${QUORATE_VERSION},`,
    `Node ${process.versions.node}, etcd ${readVersion('etcd', /etcd Version: (\S+)/)}.`,
  ].join('\n');

/** Runs the benchmark. Returns the exit status: 0 if all targets are met, 1 if not, and 64 for invalid options. */
export const runFleetBenchmark = async (): Promise<number> => {
  let options: Options;
  try {
    options = parseOptions();
  } catch (error) {
    log(`${(error as Error).message}\n\n${USAGE}`);
    return 64;
  }
  if (options.needsHelp) {
    process.stdout.write(USAGE);
    return 0;
  }
  if (process.platform !== 'linux') {
    log('The fleet benchmark requires Linux, because it reads CPU times from /proc.');
    return 1;
  }
  const { table, areTargetsMet } = await options.run(options);
  process.stdout.write(`\n${describeRun()}\n\n${table}`);
  return areTargetsMet ? 0 : 1;
};

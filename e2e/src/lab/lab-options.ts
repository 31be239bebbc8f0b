// Parses the command line of `npm start`, which runs the lab (a local Quorate cluster).

import { parseArgs } from 'node:util';
import { isInstalledPackage } from '../harness/paths';
import { LabError } from './lab-error';

export type LabOptions = {
  readonly replicas: number | null;
  /** The third octet of the hosts' addresses. */
  readonly subnet: number;
  readonly fresh: boolean;
  readonly ceph: boolean;
  readonly help: boolean;
};

/** The settings of the lab's hosts. One harmless command is allowed, so that a job needs no worker and no network. */
export const LAB_CONFIG = { hasAutomaticBackups: true, workers: { commands: '/bin/echo' } } as const;

/** The number of replicas in a new lab if `--replicas` is not given. */
export const DEFAULT_REPLICAS = 3;
/** The maximum number of replicas. More voters would slow down writes for little practical benefit. */
export const MAX_REPLICAS = 7;

const MAX_SUBNET = 255;

/** Returns the command that starts the lab with these options, in a checkout or in the installed package. */
export const formatLabCommand = (...options: string[]): string =>
  (isInstalledPackage()
    ? ['npx quorate-lab', ...options]
    : ['npm start', ...(options.length > 0 ? ['--', ...options] : [])]
  ).join(' ');

/** Returns the command that starts the lab of this subnet again. */
export const formatRestartCommand = (subnet: number, ...options: string[]): string =>
  formatLabCommand(...(subnet === 0 ? [] : [`--subnet ${subnet}`]), ...options);

export const LAB_HELP = `Usage: ${formatLabCommand('[OPTIONS]')}

Run a local Quorate cluster (the lab), with real processes and real etcd.

  --replicas N   number of replicas, from 1 to ${MAX_REPLICAS} (default: the same as last time, or ${DEFAULT_REPLICAS} on the first run).
                 Use an odd number: 3 replicas tolerate 1 failure, and 5 tolerate 2. A higher number adds replicas to the cluster.
  --subnet N     use the addresses 127.0.N.x, from 0 to ${MAX_SUBNET} (default: 0). Each subnet is a separate lab with its own data,
                 so several labs can run concurrently.
  --fresh        delete the existing lab data and create a new cluster
  --ceph         give each replica two files as disks, so that you can enable replicated storage. Ceph must be installed.
                 VMs get only port forwards. After you have enabled the storage, the lab always starts with this option.
  --help         show this help

Type a host's number and Enter to cut its power or to start it again. Type s to start a spare host that you can join.
Data is stored in .quorate/lab (or lab-N) and is kept between runs. Press Ctrl-C to shut down gracefully, or twice to stop immediately.
`;

/**
 * Parses the command-line arguments.
 * @throws LabError if an option is unknown or invalid.
 */
export const parseLabOptions = (args: readonly string[]): LabOptions => {
  const values = readFlags(args);
  return {
    replicas: values.replicas === undefined ? null : parseNumber('--replicas', values.replicas, [1, MAX_REPLICAS]),
    subnet: parseNumber('--subnet', values.subnet, [0, MAX_SUBNET]),
    fresh: values.fresh,
    ceph: values.ceph,
    help: values.help,
  };
};

const readFlags = (args: readonly string[]) => {
  try {
    return parseArgs({
      args: [...args],
      options: {
        replicas: { type: 'string' },
        subnet: { type: 'string', default: '0' },
        fresh: { type: 'boolean', default: false },
        ceph: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    }).values;
  } catch (error) {
    throw new LabError(`${error instanceof Error ? error.message : String(error)}\n\n${LAB_HELP}`, { cause: error });
  }
};

const parseNumber = (option: string, text: string, [min, max]: readonly [number, number]): number => {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= min && value <= max) return value;
  throw new LabError(`${option} must be a number from ${min} to ${max}, not "${text}"`);
};

/** Returns a warning for an even number of replicas, or null for an odd number. */
export const evenCountWarning = (count: number): string | null =>
  count % 2 === 1
    ? null
    : `${count} replicas tolerate no more failures than ${count - 1}. An odd number of replicas is recommended.`;

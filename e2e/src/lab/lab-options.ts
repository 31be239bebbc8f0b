// Parses the command line of `npm start`, which runs the lab (a local Quorate cluster).

import { parseArgs } from 'node:util';
import { LabError } from './lab-error';

export type LabOptions = {
  readonly replicas: number | null;
  readonly fresh: boolean;
  readonly ceph: boolean;
  readonly help: boolean;
};

/** The number of replicas in a new lab if `--replicas` is not given. */
export const DEFAULT_REPLICAS = 3;
/** The maximum number of replicas. More voters would slow down writes for little practical benefit. */
export const MAX_REPLICAS = 7;

export const LAB_HELP = `Usage: npm start [-- OPTIONS]

Run a local Quorate cluster (the lab), with real processes and real etcd.

  --replicas N   number of replicas, from 1 to ${MAX_REPLICAS} (default: the same as last time, or ${DEFAULT_REPLICAS} on the first run).
                 Use an odd number: 3 replicas tolerate 1 failure, and 5 tolerate 2. A higher number adds replicas to the cluster.
  --fresh        delete the existing lab data and create a new cluster
  --ceph         give each replica two files as disks, so that you can enable replicated storage. Ceph must be installed.
                 VMs get only port forwards. After you have enabled the storage, the lab always starts with this option.
  --help         show this help

Data is stored in .quorate/lab and is kept between runs. Press Ctrl-C to shut down gracefully, or twice to stop immediately.
`;

/**
 * Parses the command-line arguments.
 * @throws LabError if an option is unknown or invalid.
 */
export const parseLabOptions = (args: readonly string[]): LabOptions => {
  const values = readFlags(args);
  return {
    replicas: values.replicas === undefined ? null : parseCount(values.replicas),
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
        fresh: { type: 'boolean', default: false },
        ceph: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    }).values;
  } catch (error) {
    throw new LabError(`${error instanceof Error ? error.message : String(error)}\n\n${LAB_HELP}`, { cause: error });
  }
};

const parseCount = (text: string): number => {
  const count = Number(text);
  if (/^\d+$/.test(text) && count >= 1 && count <= MAX_REPLICAS) return count;
  throw new LabError(`--replicas must be a number from 1 to ${MAX_REPLICAS}, not "${text}"`);
};

/** Returns a warning for an even number of replicas, or null for an odd number. */
export const evenCountWarning = (count: number): string | null =>
  count % 2 === 1
    ? null
    : `${count} replicas tolerate no more failures than ${count - 1}. An odd number of replicas is recommended.`;

/**
 * Implements `npm start -- --ceph`. Each replica gets a host service that runs an installed Ceph as child processes of
 * the lab, with files as disks. The user then enables replicated storage as in a real cluster.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { type ProcessCephHost, startProcessCephHost } from '@quorate/host/service/ceph/process-host';
import { hasProgram } from '@quorate/host/service/disks/programs';
import { type AddressRange, hasWholeLoopback, replicaAddress } from '../harness/addresses';
import { runCommand } from '../harness/run-command';
import { hasQemu } from '../harness/vm-processes';
import { LabError } from './lab-error';

/** The directory in the lab's directory that has Ceph's disks, configuration and logs. */
export const CEPH_DIR = 'ceph';
const DISKS = { diskCount: 2, diskBytes: 10 * 2 ** 30 };
const PROGRAM_BY_PACKAGE = {
  'ceph-common': 'rbd',
  'ceph-mgr': 'ceph-mgr',
  'ceph-mon': 'ceph-mon',
  'ceph-osd': 'ceph-osd',
};

const getHostDir = (labDir: string, index: number): string => path.join(labDir, CEPH_DIR, `quorate-${index}`);

/** Returns true if one of the first `count` replicas belongs to a Ceph cluster, which the lab's VMs can depend on. */
export const hasCephCluster = (labDir: string, count: number): boolean =>
  Array.from({ length: count }).some((_, index) =>
    existsSync(path.join(getHostDir(labDir, index), 'ceph/member.json')),
  );

const listMissingPackages = async (): Promise<string[]> => {
  const missing: string[] = [];
  for (const [name, program] of Object.entries(PROGRAM_BY_PACKAGE))
    if (!(await hasProgram(program))) missing.push(name);
  if (!hasQemu()) return [...missing, 'qemu-system-x86', 'qemu-utils', 'qemu-block-extra'];
  const { stderr } = await runCommand(['qemu-img', 'info', '--image-opts', 'driver=rbd'], { env: process.env });
  return stderr.includes('Unknown driver') ? [...missing, 'qemu-block-extra'] : missing;
};

/** Throws a `LabError` that says what this host lacks to run Ceph. Installs nothing. */
export const requireCeph = async (): Promise<void> => {
  if (process.platform !== 'linux' || !(await hasWholeLoopback()))
    throw new LabError('the lab runs Ceph only on Linux');
  const missing = await listMissingPackages();
  if (missing.length === 0) return;
  throw new LabError(
    `the lab cannot run Ceph, because these packages are not installed: ${missing.join(', ')}.\nOn Debian or Ubuntu, run: sudo apt install --no-install-recommends ${missing.join(' ')}`,
  );
};

/** Starts the host services of `count` replicas, and the Ceph daemons of an earlier run. */
export const startLabCeph = async (labDir: string, range: AddressRange, count: number) => {
  const hosts: ProcessCephHost[] = [];
  const close = async (): Promise<void> => void (await Promise.all(hosts.map((host) => host.close())));
  try {
    for (let index = 0; index < count; index += 1) {
      const address = replicaAddress(range, index).host;
      hosts.push(await startProcessCephHost({ ...DISKS, dir: getHostDir(labDir, index), address }));
    }
  } catch (error) {
    await close();
    throw error;
  }
  return {
    /** The directory of a service changes with each start of the lab, so it is not in the configuration file. */
    getDaemonEnv: (index: number) => ({ QUORATE_HOST__SERVICE_DIR: hosts[index]?.serviceDir ?? '' }),
    /** Kills all of Ceph's processes. Stop the VMs first. */
    close,
  };
};
export type LabCeph = Awaited<ReturnType<typeof startLabCeph>>;

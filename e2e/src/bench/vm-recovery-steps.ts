/** The steps that the benchmarks of `vm-recovery.ts` combine. All requests use the API. */

import { execFile } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { BackupRepositoryPasswordSchema, VmBackupSchema, VmBackupTaskSchema } from '@quorate/core/api/vm-backups';
import { MIB } from '@quorate/core/units';
import type { TestCeph } from '@quorate/qemu/testing/ceph';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import type { Cluster } from '../harness/cluster';
import { createVmHelpers } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { runDiskCommand, withSpareMonitor } from '../harness/vm-processes';
import { type NewVmSpec, runVmRequest, TINY_GUEST, toNewVm, waitForJob } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import type { BenchContext } from './benchmark';
import { createCpuReader, type Nodes, restoreCompletely, withBackupCluster } from './vm-backup-cluster';
import { fillDisk } from './vm-backup-disk';

export type Steps = ReturnType<typeof createSteps>;
type RestoreOptions = { readonly node: keyof Nodes; readonly copyFirst?: true };

const BLOCK_BYTES = 64 * 1_024;
const TIMEOUT_MS = 120_000;
const BACKUP_TIMEOUT_MS = 900_000;
const run = promisify(execFile);

/** Runs `use` with a new cluster. */
export const withSteps = async <T>(context: BenchContext, use: (steps: Steps) => Promise<T>): Promise<T> => {
  const dir = mkdtempSync(path.join(tmpdir(), 'quorate-bench-'));
  // QEMU reads the changes from this directory, and may run as another user.
  chmodSync(dir, 0o755);
  try {
    return await withBackupCluster(context, (cluster, nodes) => use(createSteps(cluster, nodes, dir)));
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
};

/** Gives the node `source` the pool `ceph`. */
const addCephPool = async (cluster: Cluster, { pool, connection: { monitors, user, secret } }: TestCeph) => {
  const keyFile = path.join(cluster.dir, 'ceph.keyring');
  writeFileSync(keyFile, `[client.${user}]\nkey = ${secret}\n`);
  const options = `--type rbd --node source --ceph-pool ${pool} --monitor ${monitors} --ceph-user ${user}`;
  const args = ['storage', 'create', 'ceph', ...options.split(' '), '--ceph-key-file', keyFile];
  expectSuccess('the creation of the pool', await cluster.replica(0).quorate(args, { timeoutMs: TIMEOUT_MS }));
};

const createSteps = (cluster: Cluster, nodes: Nodes, dir: string) => {
  const replica = cluster.replica(0);
  const { vm: getVm } = createVmHelpers(replica);
  const request = (procedure: string, input: object) => runVmRequest(replica, { procedure, input }, TIMEOUT_MS);
  const getVmDir = async (name: string) => path.join(nodes.source.dir, 'node/vms', (await getVm(name)).metadata.id);
  const createVm = (name: string, spec: NewVmSpec = {}) =>
    request('vms.create', toNewVm(name, { ...TINY_GUEST, node: 'source', pool: 'local', nics: [], ...spec }));
  const waitForGreeting = async (name: string): Promise<void> => {
    const wait = { timeoutMs: TIMEOUT_MS, description: `the guest of ${name} to run` };
    const log = path.join(await waitFor(() => getVmDir(name), { ...wait, everyMs: 25 }), 'console.log');
    await waitFor(() => readFileSync(log, 'utf8').includes(TINY_GREETING), { ...wait, everyMs: 5 });
  };
  return {
    dir,
    nodes,
    request,
    createVm,
    getVmDir,
    waitForGreeting,
    addCephPool: (ceph: TestCeph) => addCephPool(cluster, ceph),
    deleteVm: (name: string) => request('vms.delete', { name, confirm: name }),
    /** Starts a VM on the node `source`. Its data starts after the first MiB, which contains the guest. */
    createVmWithData: async (name: string, dataBytes: number, diskBytes = 2 * dataBytes): Promise<void> => {
      await createVm(name, { diskSize: `${diskBytes / MIB}MiB`, powerState: 'stopped' });
      const volume = (await getVm(name)).status.disks[0]?.volume ?? '';
      await fillDisk(path.join(nodes.source.dir, 'node/pools/local', volume), { offset: MIB, length: dataBytes }, dir);
      await request('vms.start', { name });
      await waitForGreeting(name);
    },
    /** Overwrites 1 % of the data through the VM's disk device, in scattered blocks of 64 KiB. */
    change: async (name: string, dataBytes: number): Promise<void> => {
      const file = path.join(dir, 'block');
      const blocks = dataBytes / BLOCK_BYTES;
      await withSpareMonitor(await getVmDir(name), async (qmp) => {
        for (let count = 0; count < blocks / 100; count += 1) {
          // Hexadecimal digits compress to half of their size.
          writeFileSync(file, randomBytes(BLOCK_BYTES / 2).toString('hex'));
          chmodSync(file, 0o644);
          await runDiskCommand(qmp, 0, `write -q -s ${file} ${MIB + randomInt(blocks) * BLOCK_BYTES} ${BLOCK_BYTES}`);
        }
      });
    },
    /** Backs up a VM to the node `storage`. Throws if the backup is empty, or has not passed its verification. */
    backUp: async (vm: string, { verify = true } = {}) => {
      const response = await replica.mutate('vmBackups.create', { vm, node: 'storage', pool: 'storage', verify });
      const { id, jobId } = VmBackupTaskSchema.parse(response);
      await waitForJob(replica, jobId, BACKUP_TIMEOUT_MS);
      const backup = VmBackupSchema.parse(await replica.query('vmBackups.get', { id }));
      // QEMU's monitor does not report a write of `change` that has failed.
      if (backup.readBytes === 0) throw new Error(`the backup has read no data: ${JSON.stringify(backup)}`);
      if (verify && backup.verification?.outcome !== 'passed')
        throw new Error(`the backup has not passed its verification: ${JSON.stringify(backup)}`);
      return backup;
    },
    /** Restores a backup as the running VM `restored` on the node `source`, without waiting for the copy. */
    startFromBackup: (id: string, pool: string) =>
      request('vmBackups.restore', { id, as: 'restored', node: 'source', pool, start: true }),
    /** Restores a backup as the VM `restored`, and waits until all data is copied. */
    restore: (id: string, options: RestoreOptions) => restoreCompletely(cluster, { id, ...options }),
    /** Measures the CPU time of the whole cluster, including its idle load. */
    measure: async <T>(work: () => Promise<T>) => {
      const readCpuMs = createCpuReader(cluster, nodes);
      const before = { cpuMs: readCpuMs(), timeMs: performance.now() };
      const result = await work();
      return { wallMs: performance.now() - before.timeMs, cpuMs: readCpuMs() - before.cpuMs, result };
    },
    /** Returns the directory of the repository, and a function that runs stock restic on it and returns the output. */
    openRepository: async (id: string) => {
      const response = await replica.mutate('vmBackupRepositories.exportPassword', { id });
      const { password, url } = BackupRepositoryPasswordSchema.parse(response);
      const repository = path.resolve(cluster.dir, 'backups/storage', url);
      const env = childEnv({ RESTIC_REPOSITORY: repository, RESTIC_PASSWORD: password });
      const restic = async (...args: string[]) => (await run('restic', ['-q', '--no-cache', ...args], { env })).stdout;
      return { repository, restic };
    },
  };
};

/** Ceph's daemons and clients, as far as Quorate uses them. */
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { CEPH_DIR } from '@quorate/host/service/disks/osd-disks';
import { requireEntry } from '../../kernel/files';
import { type Host, type Process, type Program, runForever } from '../../kernel/host';
import { world } from '../../kernel/world';
import { unmodeled } from '../../node/unmodeled';
import { violate } from '../../timeline';
import { runHeartbeat, runRadosClient } from './agent-scripts';
import { CephCluster, cephClusters, isRunning, type Monitor } from './cluster';
import { KEY } from './commands';
import { isFailure, poll, readSetting } from './connect';
import { runRbd } from './rbd';

type MonitorMap = { readonly fsid: string; readonly epoch: number; readonly monitors: readonly Monitor[] };
/** A monitor's database: its identity, and the map with which it was created. */
type Store = { readonly monitor: Monitor; readonly map: MonitorMap };

const getOption = ({ argv }: Process, name: string): string => argv[argv.indexOf(name) + 1] ?? '';
const readJson = async <T>(path: string): Promise<T> => JSON.parse(await readFile(path, 'utf8'));
const findOwnCluster = async (self: Process) => cephClusters.get(await readSetting(getOption(self, '--conf'), 'fsid'));

const runPython: Program = (self) => {
  if (self.argv[4] === 'quorate-rados') return runRadosClient(self);
  if (self.argv[4] === 'quorate-heartbeat') return runHeartbeat(self);
  throw unmodeled('python3');
};

const runMonmaptool: Program = async (self) => {
  const [, action, , fsid, , name, address = '', path = ''] = self.argv;
  const monitors = [{ name, address: address.split(':')[1] }];
  if (action === '--create') return writeFile(path, JSON.stringify({ fsid, epoch: 0, monitors }));
  if (action !== '--print') throw unmodeled(`monmaptool ${action}`);
  const map = await readJson<MonitorMap>(getOption(self, '--print'));
  const lines = map.monitors.map((monitor, rank) => `${rank}: v2:${monitor.address}:3300/0 mon.${monitor.name}\n`);
  return void self.stdout.write(`epoch ${map.epoch}\n${lines.join('')}`);
};

const runMonitor: Program = async (self) => {
  if (self.argv.includes('--mkfs')) {
    const monitor = { name: getOption(self, '--id'), address: self.host.storageAddress, storeId: randomUUID() };
    const store: Store = { monitor, map: await readJson(getOption(self, '--monmap')) };
    return writeFile(`${getOption(self, '--mon-data')}/store`, JSON.stringify(store), { flush: true });
  }
  const { monitor, map } = await readJson<Store>(`${CEPH_DIR}/mon/store`);
  const existing = cephClusters.get(map.fsid);
  if (self.argv.includes('--extract-monmap')) {
    const { epoch, monitors } = existing?.monitorProcesses.has(monitor.storeId) ? existing : map;
    return writeFile(getOption(self, '--extract-monmap'), JSON.stringify({ epoch, monitors }));
  }
  if (!self.argv.includes('--foreground')) throw unmodeled(self.argv.join(' '));
  await self.host.disk.waitForFlush();
  const ceph = existing ?? new CephCluster(map.fsid, monitor);
  if (existing?.monitorProcesses.has(monitor.storeId) === false) ceph.joining.add(monitor);
  ceph.monitorProcesses.set(monitor.storeId, self);
  return runForever();
};

const runManager: Program = async (self) => {
  (await findOwnCluster(self))?.managers.set(self.host, self);
  return runForever();
};

const runOsd: Program = async (self) => {
  const device = requireEntry(`${getOption(self, '--osd-data')}/block`, 'open').inode;
  const ceph = await findOwnCluster(self);
  const osd = ceph?.osds.find(({ uuid }) => device.read().includes(uuid));
  if (self.argv.includes('--mkfs')) {
    if (ceph?.copies.some((group) => group.some((other) => other === osd))) violate(`osd.${osd?.id} is formatted`);
    const data = Buffer.from(`bluestore block device\n${getOption(self, '--osd-uuid')}\n`);
    device.content = { data, size: data.length };
    return 0;
  }
  if (ceph === undefined || osd === undefined) return 1;
  osd.process = self;
  // With `osd_fast_shutdown_notify_mon`, the monitors need no grace period after a stop.
  await new Promise<void>((resolve) => self.signalHandlers.set('SIGTERM', resolve));
  if (ceph.listReachable(self.host).length > 0) ceph.markDown(osd);
  return 0;
};

/** `ceph --admin-daemon SOCKET bench`, with which an OSD measures one write. */
const runBench: Program = async ({ argv, host, stdout }) => {
  const [, option, socket = '', command] = argv;
  if (option !== '--admin-daemon' || command !== 'bench') throw unmodeled(argv.join(' '));
  const osd = [...cephClusters.values()].flatMap(({ osds }) => osds).find(({ uuid }) => socket.includes(uuid));
  if (osd?.process?.host !== host || osd.process.exit !== null) return 22;
  const sinceMs = world.nowMs;
  await poll(Number.POSITIVE_INFINITY, () => isRunning(osd.process) && world.nowMs >= sinceMs + osd.latencyMs);
  return void stdout.write(JSON.stringify({ elapsed_sec: (world.nowMs - sinceMs) / 1_000 }));
};

const PROGRAMS: Readonly<Record<string, Program>> = {
  ceph: runBench,
  'ceph-authtool': ({ argv, stdout }) => void (argv.includes('--gen-print-key') && stdout.write(KEY)),
  'ceph-mgr': runManager,
  'ceph-mon': runMonitor,
  'ceph-osd': runOsd,
  monmaptool: runMonmaptool,
  python3: runPython,
  rbd: runRbd,
  sync: ({ host }) => host.disk.waitForFlush().then(() => host.disk.flush()),
};

/** Installs Ceph's packages. A program fails if it cannot reach Ceph, or cannot read or write a file. */
export const installCeph = (host: Host): void => {
  for (const [name, program] of Object.entries(PROGRAMS))
    host.installProgram(`/usr/bin/${name}`, async (self) => {
      try {
        return await program(self);
      } catch (error) {
        if (!isFailure(error)) throw error;
        self.stderr.write(`${error}\n`);
        return 1;
      }
    });
};

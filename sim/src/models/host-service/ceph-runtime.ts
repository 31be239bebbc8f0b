/** Gives the host service's Ceph code three spare disks, and runs its daemons as services. It has no packet filter. */
import { AppError } from '@quorate/core/errors/app-error';
import type { Disk } from '@quorate/core/hosts/disks';
import { CEPH_PORTS } from '@quorate/core/storage/ceph';
import type { CephPlatform } from '@quorate/host/service/ceph/local';
import { changedError } from '@quorate/host/service/disks/erase';
import { CEPH_DIR, readOsdLabel } from '@quorate/host/service/disks/osd-disks';
import { Service } from '../../cluster/service';
import type { Host } from '../../kernel/host';
import { findProgram } from '../../node/child-process';
import { CEPH_VERSION, DISK_BYTES } from '../ceph/cluster';
import { closeConnections, listAwaitedHosts } from '../ceph/connections';
import type { Apt } from './apt';
import type { Systemd } from './systemd';

const DISK_IDS = ['disk-1', 'disk-2', 'disk-3'];
const NO_SMART = { reallocatedSectors: null, wearPercent: null, temperatureCelsius: null, powerOnHours: null };

const describeDisk = async (id: string): Promise<Disk> => {
  if (!DISK_IDS.includes(id)) throw new AppError('NOT_FOUND', { message: `the host has no disk with the ID ${id}` });
  const path = `/dev/${id}`;
  const isUsed = (await readOsdLabel(path)) !== null;
  return {
    ...{ id, path, model: 'Simulated SSD', sizeBytes: DISK_BYTES, isRotational: false },
    contents: isUsed ? ['ceph_bluestore'] : [],
    use: isUsed ? { kind: 'member', message: 'belongs to a Ceph OSD' } : null,
    fingerprint: isUsed ? null : 'e'.repeat(32),
    smart: { status: 'unknown', reasons: [], ...NO_SMART },
  };
};

const toEnd = ({ storageAddress }: Host) => ({ address: storageAddress, port: CEPH_PORTS.monitor });

/** Describes the spare disks of the current host. */
export const listDisks = (): Promise<Disk[]> => Promise.all(DISK_IDS.map(describeDisk));

export const createCephRuntime = (host: Host, { services }: Systemd, apt: Apt): CephPlatform => {
  // A device discards what is written to it. Its content is only the label that the model of `ceph-osd` sets.
  const devices = new Map(
    DISK_IDS.map((id) => [`/dev/${id}`, Object.assign(host.installFile(`/dev/${id}`, ''), { kind: 'device' })]),
  );
  host.installProgram('/usr/bin/head', ({ argv, stdout }) => {
    const label = devices.get(argv[2] ?? '')?.read();
    return label === undefined ? 1 : void stdout.write(label);
  });
  return {
    dir: CEPH_DIR,
    settings: [],
    user: null,
    memoryBytes: host.memoryBytes,
    inspect: async () => ({
      problem: null,
      isInstalled: apt.hasCeph,
      version: CEPH_VERSION,
      isClockSynchronized: true,
      addresses: [{ address: host.storageAddress, prefixLength: 24, speedMbps: 10_000 }],
    }),
    enable: async ({ name, command }) => {
      const program = findProgram(`/usr/bin/${command[0]}`) ?? (() => 127);
      const service = services.get(name) ?? new Service(host, { argv: command }, program);
      services.set(name, service);
      // The real runtime syncs the file system after it has enabled the unit.
      host.disk.flush();
      service.start();
    },
    disable: async ({ name }) => services.get(name)?.stop(),
    filter: async () => undefined,
    listWaitingConnections: async () =>
      listAwaitedHosts(host).map((peer) => ({ local: toEnd(host), remote: toEnd(peer) })),
    closeConnections: async (connections) => {
      for (const peer of listAwaitedHosts(host))
        if (connections.some(({ remote }) => remote.address === peer.storageAddress)) closeConnections(host, peer);
    },
    findDisk: describeDisk,
    withErasedDisk: async ({ id, fingerprint }, { beforeErase, use }) => {
      const disk = await describeDisk(id);
      if (disk.fingerprint !== fingerprint) throw changedError(id);
      await beforeErase(disk);
      await use(disk);
    },
  };
};

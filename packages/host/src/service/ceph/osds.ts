/** Creates and deletes this host's OSDs. An OSD uses a whole disk, without LVM. */
import { randomUUID } from 'node:crypto';
import { mkdir, open, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { DeviceReservation } from '@quorate/core/hosts/devices';
import type { DiskSelection } from '@quorate/core/hosts/disks';
import { planOsdMemory } from '@quorate/core/storage/memory';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { readOsdLabel } from '../disks/osd-disks';
import { run } from '../disks/programs';
import { ensureUser, giveToCeph, parseOutput, runCommands, waitUntil } from './commands';
import {
  type CephRuntime,
  describeOsd,
  getDaemonOptions,
  type Member,
  type OsdDisk,
  renderKeyring,
  saveMember,
} from './local';
import { DISK_KEY_PREFIX, REMOVAL_KEY_PREFIX, readMaps, type StoredDisk } from './state';

type LocalOsd = Member['osds'][number];

const OSD_CAPS = ['mon', 'allow profile osd', 'mgr', 'allow profile osd', 'osd', 'allow *'];
/** Since Ceph 19, BlueStore keeps copies of its label at these offsets, and would find those of an earlier OSD. */
const LABEL_OFFSETS = [0, 1, 10, 100, 1_000].map((gib) => gib * 2 ** 30);
const CLEARED_BYTES = 2 ** 20;

const saveOsd = (runtime: CephRuntime, member: Member, osd: LocalOsd): Promise<Member> =>
  saveMember(runtime, { ...member, osds: [...member.osds.filter(({ uuid }) => uuid !== osd.uuid), osd] });

/** Registers an OSD with the monitors, which return the same number for the same UUID. */
const register = async (runtime: CephRuntime, uuid: string, disk: StoredDisk): Promise<number> => {
  const describe = { prefix: 'config-key set', key: `${DISK_KEY_PREFIX}${uuid}`, val: JSON.stringify(disk) };
  // An interrupted OSD that is created again may have been marked for removal.
  await runCommands(runtime, describe, { prefix: 'config-key rm', key: `${REMOVAL_KEY_PREFIX}${uuid}` });
  const [output] = await runCommands(runtime, { prefix: 'osd new', uuid });
  return parseOutput(z.object({ osdid: z.number() }), output).osdid;
};

const clearLabels = async ({ path, sizeBytes }: OsdDisk): Promise<void> => {
  const device = await open(path, 'r+');
  try {
    for (const offset of LABEL_OFFSETS.filter((candidate) => candidate + CLEARED_BYTES <= sizeBytes))
      await device.write(Buffer.alloc(CLEARED_BYTES), 0, CLEARED_BYTES, offset);
    await device.sync();
  } finally {
    await device.close();
  }
};

const format = async (runtime: CephRuntime, { uuid, id }: LocalOsd, disk: OsdDisk): Promise<void> => {
  const dir = join(runtime.dir, `osd-${uuid}`);
  await clearLabels(disk);
  await giveToCeph(runtime, disk.path);
  const options = ['--mkfs', '--no-mon-config', '--osd-data', dir, '--osd-uuid', uuid];
  await symlink(disk.path, join(dir, 'block'));
  await giveToCeph(runtime, dir);
  await run('ceph-osd', [...getDaemonOptions(runtime, `${id}`), ...options], { cwd: '/' });
  await run('sync', ['--file-system', dir]);
};

type OsdRequest = {
  readonly member: Member;
  readonly selection: DiskSelection;
  readonly reserved: readonly DeviceReservation[];
};

/** Implements `createOsd`. The label on the disk shows whether a request is a repeated one. */
export const createOsd = async (
  runtime: CephRuntime,
  { member, selection, reserved }: OsdRequest,
  signal: AbortSignal,
) => {
  const found = await runtime.findDisk(selection.id);
  const label = await readOsdLabel(found.path);
  const labeled = member.osds.find(({ uuid }) => uuid === label);
  const interrupted = member.osds.find(({ diskId, isComplete }) => diskId === selection.id && !isComplete);
  let osd = labeled ?? interrupted ?? { uuid: randomUUID(), diskId: selection.id, id: null, isComplete: false };
  const beforeErase = async ({ sizeBytes }: OsdDisk): Promise<void> => {
    await saveOsd(runtime, member, osd);
    osd = { ...osd, id: await register(runtime, osd.uuid, { host: member.name, diskId: osd.diskId, sizeBytes }) };
    const entity = `osd.${osd.id}`;
    const dir = join(runtime.dir, `osd-${osd.uuid}`);
    await rm(dir, { recursive: true, force: true });
    await mkdir(dir, { mode: 0o700 });
    await writeFileAtomic(join(dir, 'keyring'), renderKeyring(entity, await ensureUser(runtime, entity, OSD_CAPS)));
  };
  const use = (disk: OsdDisk): Promise<void> => format(runtime, osd, disk);
  if (labeled === undefined) await runtime.withErasedDisk(selection, { beforeErase, use }, reserved);
  else if (!labeled.isComplete) await beforeErase(found).then(() => use(found));
  const complete = { ...osd, isComplete: true };
  await shareMemory(runtime, await saveOsd(runtime, member, complete));
  await runtime.enable(describeOsd(runtime, complete));
  const isUp = async () => (await readMaps(runtime)).osds.some(({ uuid, isUp: up }) => uuid === complete.uuid && up);
  await waitUntil(`the OSD on disk ${selection.id} to start`, isUp, signal);
  return { id: complete.id ?? 0, uuid: complete.uuid };
};

/** Divides the memory among the host's OSDs. Ceph may have given the number of a removed OSD to another host's. */
const shareMemory = async (runtime: CephRuntime, member: Member): Promise<void> => {
  const own = (await readMaps(runtime)).osds.filter(({ uuid }) => member.osds.some((osd) => osd.uuid === uuid));
  const setting = { name: 'osd_memory_target', value: `${planOsdMemory(runtime.memoryBytes, member.osds.length)}` };
  await runCommands(runtime, ...own.map(({ id }) => ({ prefix: 'config set', who: `osd.${id}`, ...setting })));
};

/** Deletes the daemons of the OSDs that the cluster does not list, and returns the new record. Their disks stay as they are. */
export const deleteRemovedOsds = async (runtime: CephRuntime, member: Member): Promise<Member> => {
  // A host without daemons must be able to leave a cluster that has lost its only monitor.
  if (member.osds.length === 0) return member;
  const listed = new Set((await readMaps(runtime)).osds.map(({ uuid }) => uuid));
  for (const osd of member.osds.filter(({ uuid }) => !listed.has(uuid))) {
    const daemon = describeOsd(runtime, osd);
    await runtime.disable(daemon);
    await rm(join(runtime.dir, daemon.name), { recursive: true, force: true });
  }
  return saveMember(runtime, { ...member, osds: member.osds.filter(({ uuid }) => listed.has(uuid)) });
};

/** Tests the imports of VMs and images with a replica that can be killed, and with a node in a process of its own. */
// @module-tag extended

import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { findQemusUnder, killQemusUnder } from '@quorate/agent/testing/test-node';
import { ImageTaskSchema } from '@quorate/core/api/images';
import { VmImportStatusSchema } from '@quorate/core/api/vm-import';
import { ListVmsOutputSchema, vmKind } from '@quorate/core/api/vms';
import { MIB } from '@quorate/core/units';
import { encodeExtents } from '@quorate/core/vm-import/extents';
import { buildVma } from '@quorate/core/vm-import/testing/build-vma';
import {
  createHost,
  createQuoratedHarness,
  type Daemon,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { sendHttp } from '@quorate/kit/http-send';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import * as z from 'zod';
import { type CommandOptions, runCommand } from './testing/run-command';

const POLL = { timeout: 45_000 };
/** The disk is larger than one upload. */
const DISK_BYTES = 40 * MIB;

let quorated: QuoratedHarness;
let host: Host;
let daemon: Daemon;
let backup: Uint8Array;
let diskSha256: string;

const quorate = (line: string, options: CommandOptions = {}) =>
  runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')], { now: Date.now, ...options });
const outputOf = async (line: string, options: CommandOptions = {}): Promise<string> => {
  const { status, out, err } = await quorate(line, options);
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${err}`);
  return out;
};
const importBackup = (options: string) =>
  outputOf(`vm import - --no-boot-test ${options}`, { openInput: () => Readable.from([backup]) });
const getVm = async (name: string) => vmKind.resourceSchema.parse(await host.call('query', 'vms.get', { name }));
const getImportStatus = async (name: string) =>
  VmImportStatusSchema.parse(await host.call('query', 'vms.importStatus', { name }));
const getPoolDir = () => join(quorated.directory, 'n1', 'node', 'pools', 'local');
const readState = async () => ({
  vms: ListVmsOutputSchema.parse(await host.call('query', 'vms.list')).items.map(({ metadata }) => metadata.name),
  files: readdirSync(getPoolDir()).filter((name) => name !== '.quorate-pool'),
  sockets: readdirSync(join(quorated.directory, 'n1', 'node', 'imports')),
});

/** Checks that the VM has the right disk and that nothing else exists, and then deletes the VM. */
const expectOnlyVm = async (name: string): Promise<void> => {
  const volume = (await getVm(name)).status.disks[0]?.volume ?? '';
  expect(await readState()).toEqual({ vms: [name], files: [volume], sockets: [] });
  execFileSync('qemu-img', ['compare', join(quorated.directory, 'disk.raw'), join(getPoolDir(), volume)]);
  await outputOf(`vm delete ${name} --yes`);
};

const startReplica = async (): Promise<void> => {
  daemon = quorated.serve(host.configFile);
  await daemon.ready();
};

const addNode = async (name: string): Promise<void> => {
  const { invitation } = z
    .object({ invitation: z.string() })
    .parse(JSON.parse(await outputOf('host add --vms-only --json')));
  const settings = ['--set', `data_dir=${join(quorated.directory, name)}`, '--set', 'node.accel=tcg'];
  void quorated.run('agent', ...settings, '--invite', invitation, '--name', name);
  await vi.waitFor(async () => expect(await outputOf('node list')).toMatch(new RegExp(`${name} +ready`)), POLL);
};

/** Starts an import without the end of its input, and returns when the node has received some data. */
const startUpload = async (name: string, options: CommandOptions = {}) => {
  const input = new PassThrough({ objectMode: true });
  input.write(backup.subarray(0, -MIB));
  const command = quorate(`vm import - --name ${name} --no-boot-test`, { ...options, openInput: () => input });
  const hasData = async () => {
    const { position } = await getImportStatus(name);
    return position.state === 'receiving' && position.offset > 0;
  };
  await expect.poll(hasData, { ...POLL, interval: 5 }).toBe(true);
  return { command, sendRest: () => input.end(backup.subarray(-MIB)) };
};

/** Starts the import of the disk as an image, uploads only its first sector, and returns the ID of the job. */
const uploadStartOfImage = async (name: string): Promise<string> => {
  const input = { metadata: { name }, spec: { sha256: diskSha256 }, upload: { sizeBytes: DISK_BYTES } };
  const { jobId } = ImageTaskSchema.parse(await host.call('mutation', 'images.import', input));
  const readStatus = () => host.call('query', 'images.importStatus', { name });
  await expect.poll(readStatus, POLL).toMatchObject({ position: { state: 'receiving' } });
  const body = Buffer.concat(encodeExtents([{ offset: 0, data: tinyGuestImage().subarray(0, 512) }]));
  const response = await sendHttp({
    url: `http://localhost/v1/image-imports/${name}/content?jobId=${jobId}&part=image&offset=0&isLast=false`,
    headers: { 'content-type': 'application/octet-stream' },
    body: { stream: Readable.from([body]), sizeBytes: body.length },
    options: { method: 'PUT', socketPath: join(host.dataDir, 's') },
  });
  expect(response.resume().statusCode).toBe(200);
  expect(await readStatus()).toMatchObject({ position: { offset: 512 } });
  return jobId;
};

const killDuringUpload = async (name: string, options: CommandOptions = {}) => {
  const upload = await startUpload(name, options);
  daemon.signal('SIGKILL');
  await daemon.exited;
  return upload;
};

describe.skipIf(installedQemu === null)('quorate vm import with a separate node', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    quorated = await createQuoratedHarness();
    const content = Buffer.concat([tinyGuestImage(), randomBytes(DISK_BYTES)], DISK_BYTES);
    writeFileSync(join(quorated.directory, 'disk.raw'), content);
    diskSha256 = createHash('sha256').update(content).digest('hex');
    backup = buildVma(
      { config: 'memory: 32\nvirtio0: local:disk', devices: [{ name: 'drive-virtio0', content }] },
      (parts) => parts.reduce((hash, part) => hash.update(part), createHash('md5')).digest(),
    );
    host = await createHost(quorated.directory, { name: 'r1', address: '127.0.52.244' });
    appendFileSync(host.configFile, 'workers: { lease: 5s }\n');
    await startReplica();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
    await addNode('n1');
  }, 120_000);
  afterAll(async () => {
    killQemusUnder(quorated.directory);
    await quorated.remove();
  });

  it('continues an upload when the killed replica is back', async () => {
    const { command, sendRest } = await killDuringUpload('continued');
    await startReplica();
    sendRest();
    const { status, err } = await command;
    expect(status, err).toBe(0);
    await expectOnlyVm('continued');
  });

  it('leaves nothing behind if that import is canceled instead, and accepts a new import', async () => {
    const interrupt = new AbortController();
    const { command } = await killDuringUpload('retried', { signal: interrupt.signal });
    interrupt.abort();
    const jobId = /quorate job cancel ([^"]+)/.exec((await command).err)?.[1];
    await startReplica();
    expect((await readState()).files).not.toEqual([]);
    await outputOf(`job cancel ${jobId}`);
    await expect.poll(readState, POLL).toEqual({ vms: [], files: [], sockets: [] });
    await importBackup('--name retried');
    await expectOnlyVm('retried');
  });

  it('cancels an import from a pipe on Ctrl-C, so that the same command works immediately', async () => {
    const interrupt = new AbortController();
    const { command } = await startUpload('piped', { signal: interrupt.signal });
    expect(await outputOf('vm list')).toMatch(/piped +creating \(importing\) +n1/);
    interrupt.abort();
    expect((await command).err).toContain('The import was canceled');
    await importBackup('--name piped');
    await expectOnlyVm('piped');
  });

  it('keeps a VM with high availability stopped until the import is confirmed and the VM is started', async () => {
    const path = join(quorated.directory, 'shared');
    mkdirSync(path);
    await outputOf(`storage create shared --node n1 --path ${path} --shared`);
    await importBackup('--name db --pool shared --ha');
    const stopped = { spec: { ha: true, powerState: 'stopped' }, status: { state: 'stopped', failure: null } };
    await expect.poll(() => getVm('db'), POLL).toMatchObject(stopped);
    expect((await quorate('vm start db')).err).toContain('IMPORT_NOT_CONFIRMED');
    await outputOf('vm import --confirm db');
    expect(await getVm('db')).toMatchObject(stopped);
    expect(findQemusUnder(quorated.directory)).toEqual([]);
    await outputOf('vm start db');
    await expect.poll(() => outputOf('vm logs db'), POLL).toContain(TINY_GREETING);
  });

  it('leaves nothing behind for an interrupted upload of an image', async () => {
    const before = await readState();
    const jobId = await uploadStartOfImage('canceled');
    expect(await readState()).not.toEqual(before);
    await outputOf(`job cancel ${jobId}`);
    await expect.poll(readState, POLL).toEqual(before);
    await expect.poll(() => outputOf('image list'), POLL).not.toContain('canceled');
  });

  it('completes the upload of an image after its replica was killed, and copies it to a new host', async () => {
    const jobId = await uploadStartOfImage('base');
    daemon.signal('SIGKILL');
    await daemon.exited;
    await startReplica();
    const create = `image create base --file ${join(quorated.directory, 'disk.raw')} --sha256 ${diskSha256}`;
    expect(await outputOf(`${create} --no-wait`)).toBe(`${jobId}\n`);
    expect(await outputOf('image show base')).toMatch(/State +ready\nRedundancy +The image does not survive/);
    expect(await outputOf('file list --json')).not.toContain('base');
    await addNode('n2');
    // A change of the image starts the search for a second host, which otherwise runs once a minute.
    await outputOf('image set base --public');
    await expect.poll(() => outputOf('image show base'), POLL).toContain('survives the loss of any one host');
    const copy = `image-base@${diskSha256.slice(0, 16)}.raw`;
    for (const node of ['n1', 'n2'])
      execFileSync('cmp', ['disk.raw', join(node, 'node', 'pools', 'local', copy)], { cwd: quorated.directory });
  });
});

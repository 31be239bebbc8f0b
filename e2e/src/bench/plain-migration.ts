/** Live-migrates a guest between two plain QEMU processes over QEMU's own TLS, as the baseline for Quorate. */
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { waitFor } from '../harness/wait-for';

/** `image` is a raw boot disk. If `diskMib` is not 0, that much data is written to the disk, and the disk is copied. */
export type MigrationGuest = { readonly image: string; readonly memoryMib: number; readonly diskMib: number };
export type MigrationSample = { readonly cpuMs: number; readonly wallMs: number; readonly pauseMs: number };

/** What the guest prints on its serial port when it has filled its memory. */
export const GUEST_READY = '#';
const WAIT = { timeoutMs: 300_000, everyMs: 20 };
const HOST = '127.0.0.1';
const PORTS = { memory: '61990', disk: '61991' };
const TLS = { 'tls-creds': 'tls' };

/** Returns the CPU time of a process and that of its exited children. Linux counts both in units of 10 ms. */
export const readCpuTimes = (pid: number) => {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? [];
  const [user = 0, system = 0, childUser = 0, childSystem = 0] = fields.slice(11, 15).map(Number);
  return { ownMs: 10 * (user + system), exitedChildrenMs: 10 * (childUser + childSystem) };
};

/** Writes the guest's data to a qcow2 disk, after its boot sector. */
export const fillDisk = (file: string, { diskMib }: MigrationGuest): void => {
  if (diskMib > 0) execFileSync('qemu-io', ['-t', 'writeback', '-f', 'qcow2', '-c', `write -P 7 1M ${diskMib}M`, file]);
};

const startQemu = (dir: string, { memoryMib }: MigrationGuest, endpoint: 'client' | 'server') => {
  const args = [
    ...['-nodefaults', '-machine', 'q35', '-display', 'none', '-device', 'VGA', '-m', `${memoryMib}M`],
    // With `share-rw`, the target can resume while it still exports the disk.
    ...['-serial', `file:${endpoint}.log`, '-qmp', 'stdio', '-device', 'virtio-blk-pci,drive=disk,share-rw=on'],
    ...['-blockdev', `driver=qcow2,node-name=disk,file.driver=file,file.filename=${endpoint}.qcow2`],
    ...['-object', `tls-creds-psk,id=tls,endpoint=${endpoint},dir=.,priority=NORMAL:-CIPHER-ALL:+AES-128-GCM`],
    ...(endpoint === 'server' ? ['-incoming', 'defer'] : []),
  ];
  const child = spawn('qemu-system-x86_64', args, { cwd: dir, stdio: ['pipe', 'pipe', 'ignore'] });
  const exited = once(child, 'exit');
  const eventTimesMs = new Map<string, number>();
  const responses: { readonly error?: { readonly desc: string } }[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => {
    const { event, timestamp, ...message } = JSON.parse(line);
    if (event) eventTimesMs.set(event, timestamp.seconds * 1_000 + timestamp.microseconds / 1_000);
    else if (!message.QMP) responses.push(message);
  });
  return {
    getCpuMs: () => readCpuTimes(child.pid ?? 0).ownMs,
    run: async (execute: string, parameters: object = {}): Promise<void> => {
      child.stdin.write(JSON.stringify({ execute, arguments: parameters }));
      const { error } = await waitFor(() => responses.shift(), { ...WAIT, everyMs: 1, description: execute });
      if (error) throw new Error(`QEMU rejected ${execute}: ${error.desc}`);
    },
    waitForEvent: (event: string) => waitFor(() => eventTimesMs.get(event), { ...WAIT, description: event }),
    kill: async (): Promise<void> => {
      child.kill('SIGKILL');
      await exited;
    },
  };
};

/** Measures one migration, from the start of the target process until the source process has exited. */
export const measurePlainMigration = async (dir: string, guest: MigrationGuest): Promise<MigrationSample> => {
  mkdirSync(dir, { recursive: true });
  const run = (command: string, ...args: string[]) => execFileSync(command, args, { cwd: dir });
  writeFileSync(path.join(dir, 'keys.psk'), `qemu:${randomBytes(32).toString('hex')}\n`);
  run('openssl', 'genpkey', '-genparam', '-algorithm', 'DH', '-pkeyopt', 'group:ffdhe2048', '-out', 'dh-params.pem');
  for (const disk of ['client.qcow2', 'server.qcow2'])
    run('qemu-img', 'create', '-f', 'qcow2', '-F', 'raw', '-b', guest.image, disk, `${guest.diskMib + 1}M`);
  fillDisk(path.join(dir, 'client.qcow2'), guest);
  const source = startQemu(dir, guest, 'client');
  let target: typeof source | undefined;
  try {
    await source.run('qmp_capabilities');
    const isReady = () => readFileSync(path.join(dir, 'client.log'), 'utf8').includes(GUEST_READY);
    await waitFor(isReady, { ...WAIT, description: 'the guest to fill its memory' });
    const cpuBeforeMs = readCpuTimes(process.pid).exitedChildrenMs + source.getCpuMs();
    const startMs = performance.now();
    target = startQemu(dir, guest, 'server');
    await target.run('qmp_capabilities');
    for (const qemu of [source, target]) await qemu.run('migrate-set-parameters', { 'max-bandwidth': 2 ** 37, ...TLS });
    if (guest.diskMib > 0) {
      const address = { host: HOST, port: PORTS.disk };
      await target.run('nbd-server-start', { addr: { type: 'inet', data: address }, ...TLS });
      await target.run('block-export-add', { type: 'nbd', id: 'disk', 'node-name': 'disk', writable: true });
      const server = { type: 'inet', ...address };
      await source.run('blockdev-add', { driver: 'nbd', 'node-name': 'copy', server, export: 'disk', ...TLS });
      const mirror = { 'job-id': 'mirror', device: 'disk', target: 'copy', sync: 'top', 'copy-mode': 'write-blocking' };
      await source.run('blockdev-mirror', mirror);
      await source.waitForEvent('BLOCK_JOB_READY');
    }
    const uri = `tcp:${HOST}:${PORTS.memory}`;
    await target.run('migrate-incoming', { uri });
    await source.run('migrate', { uri });
    const pauseMs = (await target.waitForEvent('RESUME')) - (await source.waitForEvent('STOP'));
    await source.kill();
    const cpuMs = readCpuTimes(process.pid).exitedChildrenMs + target.getCpuMs() - cpuBeforeMs;
    return { cpuMs, wallMs: performance.now() - startMs, pauseMs };
  } finally {
    await Promise.all([source.kill(), target?.kill()]);
    rmSync(dir, { recursive: true });
  }
};

/** Runs the cloud-init of the Debian test guest on seeds. A chroot needs seconds for each boot, and a VM needs minutes. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import type { SeedSettings } from '@quorate/core/vms/seed-calls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { renderSeedFiles } from './seed-files';
import { adaptSeedState, changeSeedState, newSeedState, type SeedState } from './seed-state';

const IMAGE = join(import.meta.dirname, '../../../.quorate/tools/debian-guest.qcow2');
const canRun = process.getuid?.() === 0 && existsSync(IMAGE);
if (!canRun)
  process.stderr.write('skipped: seed-guest needs root and the Debian guest that "npm run test:release" builds\n');

const run = promisify(execFile);
const createKey = (letter: string, comment = letter) =>
  `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${letter.repeat(43)} ${comment}`;
const FIRST_KEY = `from="10.0.0.0/8",command="echo \\"a b\\"" ${createKey('A', "Zoë's 🔑")}`;
const NIC = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.3', forwards: [] };
const USER_DATA = `#cloud-config
users: [{name: bob, lock_passwd: false, hashed_passwd: $6$bob}]
ssh_authorized_keys: ["${createKey('B')}"]
bootcmd: ["echo boot >>/log", "cloud-init-per instance once sh -c 'echo per >>/log'"]
runcmd: ["echo run >>/log"]
`;

describe.runIf(canRun)('real cloud-init', { timeout: 600_000 }, () => {
  let dir: string;
  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'quorate-cloud-init-'));
    // The offset of the root file system is set in scripts/debian-guest/build.sh.
    const extract = `qemu-img convert -O raw "$0" raw && mkdir image &&
      debugfs -R 'rdump /usr /etc /var /root /home image' 'raw?offset=33554432' && rm raw &&
      for link in bin sbin lib lib64; do ln -s usr/$link image/$link; done`;
    await run('sh', ['-c', extract, IMAGE], { cwd: dir });
  }, 300_000);
  afterAll(() => rmSync(dir, { recursive: true, force: true }));

  const createGuest = (name: string) => {
    const vm = { id: randomUUID(), name, nics: [NIC] };
    const guestDir = join(dir, name);
    const path = (file: string) => join(guestDir, 'disk', file);
    const read = (file: string) => readFileSync(path(file), 'utf8');
    const boot = async (state: SeedState): Promise<void> => {
      mkdirSync(join(guestDir, 'seed'), { recursive: true });
      for (const [file, content] of Object.entries(renderSeedFiles(state)))
        writeFileSync(join(guestDir, 'seed', file), content);
      const script = join(import.meta.dirname, 'testing/run-cloud-init.sh');
      const namespaces = ['--mount', '--pid', '--uts', '--net', '--fork', '--kill-child'];
      await run('unshare', [...namespaces, 'sh', script, join(dir, 'image'), guestDir, NIC.mac]);
      const { v1: status } = JSON.parse(readFileSync(join(guestDir, 'status.json'), 'utf8'));
      expect(
        ['init-local', 'init', 'modules-config', 'modules-final'].flatMap((stage) => status[stage].errors),
      ).toEqual([]);
    };
    return {
      vm,
      path,
      read,
      boot,
      newSeed: (settings: Partial<SeedSettings>) => newSeedState(vm, settings),
      getHash: (user: string) => new RegExp(`^${user}:([^:]*)`, 'm').exec(read('etc/shadow'))?.[1],
      getKeys: (user: string) => read(`home/${user}/.ssh/authorized_keys`).trim().split('\n'),
      getHostKey: () => read('etc/ssh/ssh_host_ed25519_key.pub'),
    };
  };

  it('merges user data with the vendor data, and repeats nothing after resets and a network change', async () => {
    const guest = createGuest('web');
    const userDataBase64 = gzipSync(USER_DATA).toString('base64');
    const first = guest.newSeed({ user: 'ada', passwordHash: '$6$first', sshKeys: [FIRST_KEY], userDataBase64 });
    await guest.boot(first);
    expect(guest.getKeys('ada')).toEqual([FIRST_KEY, createKey('B')]);
    expect(['ada', 'bob'].map(guest.getHash)).toEqual(['$6$first', '$6$bob']);
    const hostKey = guest.getHostKey();
    appendFileSync(guest.path('home/ada/.ssh/authorized_keys'), createKey('C'));

    const change = { id: 'a', passwordHash: '$6$second', sshKeys: [createKey('D', '$(touch /x) ë')] };
    const reset = changeSeedState(first, change, guest.vm);
    await guest.boot(reset);
    expect(guest.getKeys('ada')).toEqual([createKey('B'), createKey('C'), ...change.sshKeys]);
    expect(guest.getHash('ada')).toBe('$6$second');

    writeFileSync(
      guest.path('etc/shadow'),
      guest.read('etc/shadow').replace(/\$6\$(second|bob)/g, () => '$6$own'),
    );
    const network = { ...DEFAULT_NETWORK, mtu: 1_400, dns: ['192.0.2.1'], searchDomains: ['example.com'] };
    const edited = { ...guest.vm, nics: [{ ...NIC, network }] };
    await guest.boot(changeSeedState(reset, { id: 'b', sshKeys: [createKey('E')] }, edited));
    expect(parse(guest.read('etc/netplan/50-cloud-init.yaml')).network.ethernets.eth0).toMatchObject({
      mtu: 1_400,
      addresses: [expect.stringMatching(/^fd.*:5054:ff:fe00:1\/64$/)],
      nameservers: { search: ['default.internal'] },
      'dhcp4-overrides': { 'use-domains': true },
    });
    expect(guest.getKeys('ada')).toEqual(['B', 'C', 'E'].map((letter) => createKey(letter)));
    expect(['ada', 'bob'].map(guest.getHash)).toEqual(['$6$own', '$6$own']);
    expect(guest.getHostKey()).toBe(hostKey);
    expect(guest.read('log')).toBe('boot\nper\nrun\nboot\nboot\n');
  });

  it("creates the image's default user in a reset of a VM without users, and later resets that user", async () => {
    const guest = createGuest('locked');
    await guest.boot(guest.newSeed({}));
    const reset = changeSeedState(guest.newSeed({}), { id: 'a', sshKeys: [createKey('A')] }, guest.vm);
    await guest.boot(reset);
    expect(guest.getKeys('debian')).toEqual([createKey('A')]);
    await guest.boot(changeSeedState(reset, { id: 'b', sshKeys: [createKey('B')] }, guest.vm));
    expect(guest.getKeys('debian')).toEqual([createKey('B')]);
  });

  it('creates a user with the name of a system group, and gives a clone only a new identity', async () => {
    const guest = createGuest('original');
    const userDataBase64 = Buffer.from(USER_DATA).toString('base64');
    const networkConfig = `network: {version: 1, config: [{type: physical, name: eth0, mac_address: "${NIC.mac}", mtu: 1300}]}`;
    const seed = guest.newSeed({ user: 'staff', passwordHash: '$6$first', userDataBase64, networkConfig });
    await guest.boot(seed);
    expect(guest.read('etc/netplan/50-cloud-init.yaml')).toContain('mtu: 1300');
    const hostKey = guest.getHostKey();
    writeFileSync(
      guest.path('etc/shadow'),
      guest.read('etc/shadow').replace('$6$first', () => '$6$own'),
    );

    const id = randomUUID();
    await guest.boot(adaptSeedState(seed, { ...guest.vm, id, name: 'clone' }));
    expect(guest.getHash('staff')).toBe('$6$own');
    expect(guest.getHostKey()).not.toBe(hostKey);
    expect(['etc/hostname', 'etc/machine-id'].map(guest.read)).toEqual(['clone\n', `${id.replaceAll('-', '')}\n`]);
  });

  /** Returns a guest that has booted as `old` under an unknown instance ID, and the first seed after its import. */
  const importGuest = async (name: string) => {
    const guest = createGuest(name);
    const userDataBase64 = btoa('#cloud-config\nusers: [{name: ada, lock_passwd: false, hashed_passwd: $6$ada}]\n');
    await guest.boot(newSeedState({ ...guest.vm, id: randomUUID(), name: 'old' }, { userDataBase64 }));
    writeFileSync(guest.path('etc/machine-id'), `${'a'.repeat(32)}\n`);
    const readAll = (...files: string[]) => files.map((file) => guest.read(`etc/${file}`));
    return {
      ...guest,
      seed: newSeedState(guest.vm, {}, { hasExistingGuest: true }),
      getIdentity: () => [guest.getHostKey(), ...readAll('hostname', 'hosts', 'machine-id')],
      getAccounts: () => [...readAll('passwd', 'shadow'), existsSync(guest.path('etc/sudoers.d/90-cloud-init-users'))],
    };
  };
  const withMtu = (mtu: number) => `{version: 2, ethernets: {eth0: {mtu: ${mtu}}}}`;

  it('keeps the identity and the accounts of an imported guest, and runs new user data once', async () => {
    const guest = await importGuest('imported');
    const identity = guest.getIdentity();
    const accounts = guest.getAccounts();
    const userDataBase64 = btoa('#cloud-config\nruncmd: ["echo run >>/log"]\n');
    const first = changeSeedState(guest.seed, { id: 'a', userDataBase64, networkConfig: withMtu(1_300) }, guest.vm);
    await guest.boot(first);
    expect(guest.read('etc/netplan/50-cloud-init.yaml')).toContain('mtu: 1300');
    expect([guest.getIdentity(), guest.getAccounts()]).toEqual([identity, accounts]);

    const change = { id: 'b', sshKeys: [createKey('A')], networkConfig: withMtu(1_350) };
    await guest.boot(changeSeedState(first, change, guest.vm));
    expect(guest.read('etc/netplan/50-cloud-init.yaml')).toContain('mtu: 1350');
    expect(guest.getKeys('debian')).toEqual([createKey('A')]);
    expect([guest.getIdentity(), guest.getHash('ada'), guest.read('log')]).toEqual([identity, '$6$ada', 'run\n']);
  });

  it('adds only a key to an account of an imported guest, and gives a clone a new identity', async () => {
    const guest = await importGuest('source');
    const identity = guest.getIdentity();
    const accounts = guest.getAccounts();
    const seed = changeSeedState(guest.seed, { id: 'a', user: 'ada', sshKeys: [createKey('A')] }, guest.vm);
    // The clone is taken before the imported VM has started, so its disk has no semaphore of that VM.
    await guest.boot(adaptSeedState(seed, { ...guest.vm, id: randomUUID(), name: 'clone' }));
    expect(guest.getKeys('ada')).toEqual([createKey('A')]);
    expect(guest.getAccounts()).toEqual(accounts);
    expect(guest.getIdentity().filter((value) => identity.includes(value))).toEqual([]);
  });
});

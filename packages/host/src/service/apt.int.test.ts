/** Runs the real apt and dpkg in a private root with local package sources. They cannot change this host's packages. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describePackageState, describeUpdates } from '@quorate/core/hosts/updates';
import { exec } from '@quorate/kit/exec';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished } from 'vitest';
import { APT_GET, findNewerKernel } from './apt';
import type { HostContext } from './context';
import { APT_SCRIPT, startUpdates } from './updates';

type Setup = {
  /** Each package has the form "NAME VERSION", followed by lines with further fields. */
  readonly installed: readonly string[];
  readonly main?: readonly string[];
  readonly security?: readonly string[];
  readonly backports?: readonly string[];
  readonly files?: Readonly<Record<string, string>>;
};

const ARCHIVE = 'not a real package';
const ARCHIVE_FIELDS = `Filename: a.deb\nSize: ${ARCHIVE.length}\nSHA256: ${createHash('sha256').update(ARCHIVE).digest('hex')}`;
const RELEASES = {
  main: '',
  security: 'Label: Debian-Security\n',
  backports: 'NotAutomatic: yes\nButAutomaticUpgrades: yes\n',
};
const HELD = 'Status: hold ok installed';
/** Takes a write lock with fcntl(2), as apt does, and keeps it until the input ends. */
const HOLD_LOCK =
  'open F, ">", shift; fcntl(F, 6, $lock = pack("s x30", 1)) or die; syswrite STDOUT, "locked"; <STDIN>';

const formatPackages = (packages: readonly string[], defaults: string): string =>
  packages
    .map((text) => `Package: ${text.replace(' ', '\nVersion: ')}\n${text.includes('Status:') ? '' : `${defaults}\n`}`)
    .map((text) => `${text}Architecture: all\nMaintainer: test\nDescription: test\n\n`)
    .join('');

const createRoot = (setup: Setup) => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-apt-'));
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    rmSync(root, { recursive: true });
  });
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  };
  for (const dir of ['etc/apt/apt.conf.d', 'etc/apt/preferences.d', 'var/lib/dpkg/updates'])
    mkdirSync(join(root, dir), { recursive: true });
  for (const dir of ['var/lib/apt/lists/partial', 'var/cache/apt/archives/partial', 'var/log/apt', 'updates'])
    mkdirSync(join(root, dir), { recursive: true });
  for (const [index, suite] of (['main', 'security', 'backports'] as const).entries()) {
    const packages = formatPackages(setup[suite] ?? [], ARCHIVE_FIELDS);
    const checksum = `SHA256:\n ${createHash('sha256').update(packages).digest('hex')} ${packages.length} Packages\n`;
    write(`${index}/a.deb`, ARCHIVE);
    write(`${index}/Packages`, packages);
    write(`${index}/Release`, `Suite: ${suite}\nDate: Sat, 01 Jan 2022 00:00:00 UTC\n${RELEASES[suite]}${checksum}`);
    write(`etc/apt/sources.list.d/${suite}.list`, `deb [trusted=yes] copy:${root}/${index} ./\n`);
  }
  for (const [name] of setup.installed.map((text) => text.split(' ')))
    for (const suffix of ['list', 'md5sums']) write(`var/lib/dpkg/info/${name}.${suffix}`, '');
  write('var/lib/dpkg/status', formatPackages(setup.installed, 'Status: install ok installed'));
  write(
    'apt.conf',
    `Dir "${root}"; Dir::State::status "${root}/var/lib/dpkg/status"; Dir::Bin::dpkg "${root}/bin/dpkg"; APT::Sandbox::User "root";`,
  );
  write('bin/dpkg', `#!/bin/sh\nexec /usr/bin/dpkg --root=${root} --log=/dev/null --force-not-root,bad-path "$@"`);
  write('bin/sleep', '#!/bin/sh\nexec /bin/sleep 0.2');
  write('bin/systemctl', '#!/bin/sh\necho ActiveState=inactive');
  for (const [path, text] of Object.entries(setup.files ?? {})) write(path, text);
  const env = {
    PATH: `${root}/bin:/usr/bin:/bin`,
    LC_ALL: 'C.UTF-8',
    APT_CONFIG: `${root}/apt.conf`,
    DPKG_ADMINDIR: `${root}/var/lib/dpkg`,
  };
  const run: HostContext['run'] = (file, args, options) => exec(file, args, { env, ...options });
  const base = join(root, 'updates/run');
  const readLog = () => readFileSync(`${base}.log`, 'utf8');
  const runScript = async (action: string): Promise<void> => {
    await run('/bin/sh', ['-c', APT_SCRIPT, 'run.sh', action, base], { timeoutMs: 100_000 });
    expect(readFileSync(`${base}.exit`, 'utf8'), readLog()).toBe('0\n');
  };
  const observe = async () => {
    const service = await startUpdates({
      stateDir: root,
      runDir: root,
      run,
      logger: silentLogger,
      signal: stop.signal,
    });
    // The kernel and the request for a reboot belong to the host that runs the test.
    const summary = describeUpdates({ ...(await service.observe()), rebootReason: null }, null);
    const { packages } = await service.handlers.listUpdates({});
    return { summary, ...Object.fromEntries(packages.map((update) => [update.name, describePackageState(update)])) };
  };
  return { root, run, runScript, readLog, observe };
};

describe.skipIf(!existsSync(APT_GET))('with the real apt', () => {
  it('lists every package that stays, with its reason', async () => {
    const host = createRoot({
      installed: [
        ...['plain', 'web', 'legacy', 'db', 'client', 'pinned', 'slow', 'tool', 'editor', 'quorate'].map(
          (name) => `${name} 1`,
        ),
        `libc++ 1\n${HELD}`,
      ],
      main: [
        ...['plain', 'libc++', 'pinned', 'quorate'].map((name) => `${name} 2`),
        'editor 1',
        'db 2\nDepends: absent (>= 3)',
        'client 2\nDepends: libc++ (>= 2)',
        'slow 2\nPhased-Update-Percentage: 10',
        'tool 2\nBreaks: libc++',
      ],
      security: ['web 2\nConflicts: legacy'],
      backports: ['editor 2'],
      files: {
        'etc/apt/preferences.d/local': 'Package: pinned\nPin: version 1\nPin-Priority: 1001\n',
        'etc/apt/apt.conf.d/phasing': 'APT::Get::Never-Include-Phased-Updates "true";',
      },
    });
    await host.runScript('refresh');
    expect(await host.observe()).toEqual({
      summary: '1 pending, 7 kept back (1 security)',
      plain: 'pending',
      web: 'kept back: conflict (would remove legacy)',
      tool: expect.stringMatching(/^kept back: conflict .*libc\+\+/),
      db: expect.stringMatching(/^kept back: unmet dependency \(db Depends: absent/),
      client: expect.stringMatching(/^kept back: unmet dependency \(client Depends: libc\+\+/),
      'libc++': 'kept back: held with apt-mark',
      pinned: expect.stringMatching(/^kept back: pinned/),
      slow: 'kept back: phased update',
    });
  });

  it.each([
    ['a default release', 'etc/apt/apt.conf.d/release', 'APT::Default-Release "main";'],
    ['a preferred source', 'etc/apt/preferences.d/main', 'Package: *\nPin: release a=main\nPin-Priority: 600\n'],
    ['a low priority', 'etc/apt/preferences.d/low', 'Package: *\nPin: release a=security\nPin-Priority: 50\n'],
    ['a blocked package', 'etc/apt/preferences.d/ssl', 'Package: ssl\nPin: version *\nPin-Priority: -1\n'],
  ])('reports a security update that %s hides', async (_, path, text) => {
    const host = createRoot({ installed: ['ssl 1'], main: ['ssl 1'], security: ['ssl 2'], files: { [path]: text } });
    await host.runScript('refresh');
    expect(await host.observe()).toEqual({
      summary: '1 kept back (1 security)',
      ssl: expect.stringContaining('pinned'),
    });
  });

  it('ignores the versions of a source with a low priority, unless apt would install them', async () => {
    const host = createRoot({
      installed: ['editor 1', `shell 1\n${HELD}`, `backported 2\n${HELD}`],
      main: ['editor 2', 'shell 2'],
      backports: ['backported 3'],
      files: { 'etc/apt/preferences.d/low': 'Package: *\nPin: release a=main\nPin-Priority: 50\n' },
    });
    await host.runScript('refresh');
    expect(await host.observe()).toEqual({ summary: '1 kept back', backported: 'kept back: held with apt-mark' });
  });

  it('calls a host up to date only while it has recent package lists', async () => {
    const host = createRoot({ installed: ['ssl 1'], main: ['ssl 1'] });
    expect(await host.observe()).toEqual({ summary: 'not checked yet' });
    await host.runScript('refresh');
    expect(await host.observe()).toEqual({ summary: 'up to date' });
    utimesSync(join(host.root, 'updates/refreshed'), 1e9, 1e9);
    expect(await host.observe()).toEqual({ summary: 'unknown, not checked for 3 days' });
    rmSync(join(host.root, 'etc/apt/sources.list.d'), { recursive: true });
    await host.runScript('refresh');
    expect(await host.observe()).toEqual({ summary: 'unknown, apt has no package lists' });
  });

  const OUTDATED = { installed: ['ssl 1'], main: ['ssl 2'] };
  const INTERRUPTED = { installed: ['ssl 1\nStatus: install ok unpacked'] };
  it.each([
    ['download', 'var/lib/apt/lists/lock', OUTDATED],
    ['download', 'var/cache/apt/archives/lock', OUTDATED],
    ['install', 'var/lib/dpkg/lock-frontend', { installed: ['ssl 1'] }],
    ['install', 'var/lib/dpkg/lock', { installed: ['ssl 1'] }],
    ['install', 'var/lib/dpkg/lock-frontend', INTERRUPTED],
    ['install', 'var/lib/dpkg/lock', INTERRUPTED],
  ])('the action %s waits for %s with %j', async (action, lock, setup) => {
    const host = createRoot(setup);
    const holder = spawn('/usr/bin/perl', ['-e', HOLD_LOCK, join(host.root, lock)]);
    onTestFinished(() => void holder.kill());
    await once(holder.stdout, 'data');
    const release = async () => {
      await expect.poll(host.readLog).toContain('Waiting for another program');
      holder.stdin.end();
    };
    await Promise.all([host.runScript(action), release()]);
    expect((await host.run('dpkg', ['--audit'], {})).stdout).toBe('');
    expect(existsSync(join(host.root, 'updates/refresh-errors'))).toBe(false);
  });

  it.each([
    [
      ['6.12.80+deb13-amd64', '6.12.80-1'],
      ['6.12.80+deb13+1-amd64', '6.12.80-2'],
    ],
    [
      ['6.12.88+deb13-amd64', '6.12.88-1'],
      ['6.12.88+deb13.1-amd64', '6.12.88-2'],
    ],
    [
      ['6.12.99+deb13-amd64', '6.12.99-1'],
      ['6.12.101+deb13-amd64', '6.12.101-1'],
    ],
    [
      ['6.12.30+bpo-amd64', '6.12.30-1~bpo12+1'],
      ['6.12.30-amd64', '6.12.30-1'],
    ],
    [
      ['6.1.0-9-amd64', '6.1.27-1'],
      ['6.1.0-40-amd64', '6.1.153-1'],
    ],
    [['6.12.80+deb13-amd64'], ['6.12.80+deb13+1-amd64']],
  ])('orders the kernel %j before %j', async (older, newer) => {
    const kernels = [older, newer];
    const installed = kernels.filter((kernel) => kernel.length > 1).map((kernel) => `linux-image-${kernel.join(' ')}`);
    const host = createRoot({ installed });
    const others = ['vmlinuz-7.0.0-cloud-amd64', 'vmlinuz-7.0.0-amd64.dpkg-tmp', 'config-7.0.0-amd64'];
    const files = [...kernels.map(([release]) => `vmlinuz-${release}`), ...others];
    const find = (release = '') => findNewerKernel(host, { release, build: '#1 SMP' }, files);
    expect(await find(older[0])).toBe(`kernel ${newer[0]} is installed, but ${older[0]} is running`);
    expect(await find(newer[0])).toBeNull();
  });

  it('notices an update of the kernel that has kept its name', async () => {
    const release = '6.1.0-30-amd64';
    const host = createRoot({ installed: [`linux-image-${release} 6.1.124-2`] });
    const find = (version: string) =>
      findNewerKernel(host, { release, build: `#1 SMP Debian ${version} (2025-01-12)` }, [`vmlinuz-${release}`]);
    expect(await find('6.1.124-1')).toBe('kernel 6.1.124-2 is installed, but 6.1.124-1 is running');
    expect(await find('6.1.124-2')).toBeNull();
  });
});

// Runs the script of an apt run. Its PATH has only fakes of apt and dpkg, so it cannot change this host's packages.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { APT_SCRIPT } from './updates';

const TOOLS = ['awk', 'cat', 'dirname', 'grep', 'mv', 'rm', 'tail', 'touch'];
const FAKES = {
  sync: '',
  'apt-get': `case " $* " in
  *' update '*) echo "$FETCHED"; echo "$ERRORS" >&2; [ -z "$ERRORS" ] ;;
  *' check '*) ;;
  *' --simulate '*) echo "$SIMULATION" ;;
  *) echo "ran apt-get $*" ;;
esac`,
  dpkg: `if [ "$1" = --audit ]; then echo "$PACKAGES" | grep -v '^installed'; else echo "ran dpkg $*"; fi`,
  'dpkg-query': `if [ $# -gt 3 ]; then echo "$PACKAGES" | grep ' quorate'; else echo "$PACKAGES"; fi`,
};

const runScript = (action: string, env: Readonly<Record<string, string>>) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-apt-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const tool of TOOLS) symlinkSync(join(existsSync(`/bin/${tool}`) ? '/bin' : '/usr/bin', tool), join(dir, tool));
  for (const [name, text] of Object.entries(FAKES))
    writeFileSync(join(dir, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  const base = join(dir, 'run');
  execFileSync('/bin/sh', ['-c', APT_SCRIPT, 'run.sh', action, base, '0.6.0'], { env: { ...env, PATH: dir } });
  return { code: Number(readFileSync(`${base}.exit`, 'utf8')), log: readFileSync(`${base}.log`, 'utf8') };
};

describe('install-quorate', () => {
  const INSTALLED = 'installed quorate 0.5.0\ninstalled qemu-utils 10.0';
  const UPGRADE = 'Inst quorate [0.5.0] (0.6.0 stable [all])';

  it('completes its own unfinished packages, and adds new ones', () => {
    const { code, log } = runScript('install-quorate', {
      PACKAGES: `${INSTALLED}\nhalf-configured quorate-appliance 0.6.0\nconfig-files nano 8.4`,
      SIMULATION: `${UPGRADE}\nInst lzop (1.04-2 Debian:13/stable [amd64])`,
    });
    expect(code).toBe(0);
    expect(log).toMatch(/ran dpkg .*--configure -a\nran apt-get .* quorate=0.6.0 quorate-appliance=0.6.0\n/);
  });

  it('configures nothing if another package is unfinished together with one of its own', () => {
    const { code, log } = runScript('install-quorate', {
      PACKAGES: `${INSTALLED}\ntriggers-pending quorate-appliance 0.5.0\nunpacked ceph-osd 18.2.7`,
    });
    expect(log).not.toContain('ran ');
    expect({ code, log }).toEqual({ code: 1, log: expect.stringContaining('has not finished: ceph-osd.') });
  });

  it.each(['Inst qemu-utils [10.0] (10.1 Debian:13/stable [amd64])', 'Remv qemu-utils [10.0]'])(
    'installs nothing if the simulation has "%s"',
    (line) => {
      const { code, log } = runScript('install-quorate', { PACKAGES: INSTALLED, SIMULATION: `${line}\n${UPGRADE}` });
      expect(log).not.toContain('ran apt-get');
      expect({ code, log }).toEqual({ code: 1, log: expect.stringContaining('other packages: qemu-utils.') });
    },
  );
});

describe('download', () => {
  const MAIN = 'http://192.0.2.1/debian';
  const SECURITY = 'http://192.0.2.1/debian-security';
  const SIMULATION = 'Inst tzdata [2025a] (2025b Debian:13/stable [all])';
  const hit = (uri: string) => `Hit:1 ${uri} trixie InRelease`;
  const failure = (uri: string) => `E: Failed to fetch ${uri}/dists/trixie/InRelease  Connection refused`;

  it.each([
    ['is unreachable', { FETCHED: `Err:1 ${MAIN} trixie InRelease`, ERRORS: failure(MAIN) }],
    ['is rejected', { FETCHED: hit(MAIN), ERRORS: `E: The repository '${MAIN} trixie InRelease' is not signed.` }],
  ])('fails if every source %s, even if the old package lists have updates', (_, env) => {
    expect(runScript('download', { ...env, SIMULATION })).toEqual({
      code: 1,
      log: expect.stringContaining('No package source could be fetched.'),
    });
  });

  it('fails without the source of security updates, unless another source has updates', () => {
    const env = { FETCHED: hit(MAIN), ERRORS: failure(SECURITY) };
    expect(runScript('download', env)).toEqual({ code: 1, log: expect.stringContaining('security updates') });
    expect(runScript('download', { ...env, SIMULATION })).toEqual({
      code: 0,
      log: expect.stringContaining('--download-only'),
    });
  });

  it('succeeds if only another source fails', () => {
    expect(runScript('download', { FETCHED: hit(SECURITY), ERRORS: failure(MAIN) }).code).toBe(0);
  });
});

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ensureFeaturePackages, ensureQemu, RECOMMENDED_PACKAGES } from './install-qemu';

let bin: string;
beforeEach(() => {
  bin = mkdtempSync(join(tmpdir(), 'quorate-install-qemu-'));
});
afterEach(() => rmSync(bin, { recursive: true, force: true }));

const addProgram = (name: string, script: string): void =>
  writeFileSync(join(bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
const addApt = (script: string): void => addProgram('apt-get', `echo "$*" >> ${bin}/calls\n${script}`);
const ensure = (isRoot = true) => ensureQemu({ env: { PATH: bin }, isRoot, write: () => undefined });

describe('ensureFeaturePackages', () => {
  it('installs each missing package once, and warns about a package that cannot be installed', async () => {
    const messages: string[] = [];
    const host = { env: { PATH: bin }, isRoot: true, write: (text: string) => void messages.push(text) };
    await ensureFeaturePackages(host);
    expect(messages.splice(0).at(-1)).toContain('warning: VM backups require restic');
    addApt(`case $3 in swtpm|zstd|restic) /bin/ln -s apt-get ${bin}/$3 ;; *) exit 100 ;; esac`);
    await ensureFeaturePackages(host);
    await ensureFeaturePackages(host);
    expect(messages.join().match(/swtpm|zstd|restic/g)).toEqual(['swtpm', 'zstd', 'restic']);
    expect(messages.at(-1)).toContain('require xz-utils');
  });
});

describe('RECOMMENDED_PACKAGES', () => {
  it('equals the recommendations of the Debian package', () => {
    const control = readFileSync(new URL('../../../../deploy/debian/quorate.control', import.meta.url), 'utf8');
    expect(control).toContain(`\nRecommends: ${RECOMMENDED_PACKAGES.map(({ name }) => name).join(', ')}\n`);
  });

  it('installs certbot, and none of the packages of a node', async () => {
    addApt('');
    await ensureFeaturePackages({ env: { PATH: bin }, isRoot: true, write: () => undefined }, RECOMMENDED_PACKAGES);
    const calls = readFileSync(join(bin, 'calls'), 'utf8');
    expect(calls).toContain('install --no-install-recommends certbot ');
    expect(calls).not.toContain('restic');
  });
});

describe('ensureQemu', () => {
  it('installs QEMU once, without recommended packages, even if the package lists cannot be updated', async () => {
    addProgram('qemu', 'echo QEMU emulator version 7.2.22');
    addApt(
      `[ "$1" = install ] || exit 100\nfor name in qemu-system-x86_64 qemu-img; do /bin/ln -s qemu ${bin}/$name; done`,
    );
    expect([await ensure(), await ensure()]).toEqual(['7.2.22', '7.2.22']);
    expect(readFileSync(join(bin, 'calls'), 'utf8')).toMatch(
      /^update .*\ninstall --no-install-recommends qemu-system-x86 qemu-utils .*\n$/,
    );
  });

  it('waits while another program holds the lock of the package lists', async () => {
    const error = 'E: Could not get lock /var/lib/apt/lists/lock. It is held by process 77 (apt-get)';
    addApt(`[ -e ${bin}/released ] && exit; : > ${bin}/released; echo '${error}' >&2; exit 100`);
    await expect(ensure()).rejects.toThrow('apt-get installed QEMU');
    expect(readFileSync(join(bin, 'calls'), 'utf8')).toMatch(/^update .*\nupdate .*\ninstall .*\n$/);
  });

  it('gives a user who is not root the command to run', async () => {
    addApt('');
    await expect(ensure(false)).rejects.toMatchObject({
      code: 'QEMU_MISSING',
      hint: expect.stringContaining('sudo apt-get install --no-install-recommends'),
    });
    expect(existsSync(join(bin, 'calls'))).toBe(false);
  });

  it('names the programs to install on a host without apt', async () => {
    await expect(ensure()).rejects.toMatchObject({
      code: 'QEMU_MISSING',
      hint: expect.stringContaining('qemu-system-x86_64 and qemu-img'),
    });
  });

  it("prints apt's output only if apt fails", async () => {
    const messages: string[] = [];
    addApt('echo "output of $1"; [ "$1" = update ]');
    const host = { env: { PATH: bin }, isRoot: true, write: (text: string) => void messages.push(text) };
    await expect(ensureQemu(host)).rejects.toMatchObject({ code: 'QEMU_MISSING' });
    expect(messages).toEqual([expect.stringContaining('installing QEMU'), 'output of install\n']);
  });

  it('reports why apt failed', async () => {
    addApt('echo "E: Unable to locate package qemu-utils" >&2; exit 100');
    await expect(ensure()).rejects.toMatchObject({
      code: 'QEMU_MISSING',
      message: expect.stringContaining('Unable to locate package'),
    });
  });
});

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { updateCalls } from '@quorate/core/hosts/updates';
import type { ExecResult } from '@quorate/kit/exec';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parseSimulation } from './apt';
import { readOfferedRelease, startUpdates } from './updates';

describe('parseSimulation', () => {
  it('lists upgraded and new packages, and marks those of a security repository', () => {
    const output = `Calculating upgrade...
Inst tzdata [2025b-0+deb12u1] (2025b-0+deb12u2 Debian:12.12/oldstable [all])
Inst libssl3 [3.0.16-1~deb12u1] (3.0.17-1~deb12u3 Debian:12.12/oldstable, Debian-Security:12/oldstable-security [amd64]) [openssl:amd64 ]
Inst linux-image-6.1.0-40-amd64 (6.1.153-1 Debian-Security:12/oldstable-security [amd64])
Conf tzdata (2025b-0+deb12u2 Debian:12.12/oldstable [all])`;
    expect(parseSimulation(output)).toEqual([
      { name: 'libssl3', installedVersion: '3.0.16-1~deb12u1', newVersion: '3.0.17-1~deb12u3', isSecurity: true },
      { name: 'linux-image-6.1.0-40-amd64', installedVersion: null, newVersion: '6.1.153-1', isSecurity: true },
      { name: 'tzdata', installedVersion: '2025b-0+deb12u1', newVersion: '2025b-0+deb12u2', isSecurity: false },
    ]);
  });
});

it('counts a package that a failed installation has left unconfigured', () => {
  expect(parseSimulation('Conf demo (3 localhost [all])')).toMatchObject([{ name: 'demo', installedVersion: '3' }]);
});

describe('readOfferedRelease', () => {
  const read = (installed: string, applianceVersion = '0.6.0') => {
    const records = `Package: quorate\nVersion: 0.6.0\nQuorate-Upgrades-From: 0.5\n\nPackage: quorate-appliance\nVersion: ${applianceVersion}\n`;
    const stdout = `installed quorate 0.6.0\nconfig-files quorate-runtime 0.5.0\n${installed}\n`;
    return readOfferedRelease({
      run: async (file) => ({ code: 0, stdout: file === 'apt-cache' ? records : stdout }) as ExecResult,
    });
  };

  it.each([
    ['installed quorate-appliance 0.6.0', true],
    ['installed quorate-appliance 0.5.0', false],
    ['half-configured quorate-appliance 0.6.0', false],
  ])('reports the release for "%s"', async (line, isInstalled) => {
    expect(await read(line)).toEqual({ version: '0.6.0', isInstalled, upgradesFrom: '0.5', etcdVersion: null });
  });

  it('reports no release if one of the packages would stay at another version', async () => {
    expect(await read('installed quorate-appliance 0.5.0', '0.5.0')).toBeNull();
  });
});

it('accepts only a version number for the installation of Quorate', () => {
  const isValid = (fields: object) =>
    updateCalls.runUpdate.input.safeParse({ id: 'a', action: 'install-quorate', ...fields }).success;
  expect(isValid({ version: '0.6.0' })).toBe(true);
  for (const version of [undefined, '0.6.0 netcat', '0.6.0-', '0.6.*', '0.6.0\n'])
    expect(isValid({ version })).toBe(false);
  expect(isValid({ version: '0.6.0', packages: ['netcat'] })).toBe(false);
});

it('does not report the previous error for a refresh that finishes during an observation', async () => {
  const stateDir = await mkdtemp(join(tmpdir(), 'quorate-updates-'));
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    return rm(stateDir, { recursive: true });
  });
  const errorsFile = join(stateDir, 'updates/refresh-errors');
  const run = async (file: string) => {
    if (file === 'systemctl') await rm(errorsFile);
    return { code: 0, stdout: file === 'systemctl' ? 'ActiveState=inactive' : '' } as ExecResult;
  };
  const { observe } = await startUpdates({
    stateDir,
    runDir: stateDir,
    run,
    logger: silentLogger,
    signal: stop.signal,
  });
  await writeFile(errorsFile, 'E: Failed to fetch');
  expect(await observe()).toMatchObject({ isBusy: false, checkError: null });
});

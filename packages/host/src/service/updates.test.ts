import { describe, expect, it } from 'vitest';
import { findNewerKernel, parseSimulation } from './updates';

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

describe('findNewerKernel', () => {
  it.each([
    ['6.1.0-9-amd64', ['vmlinuz-6.1.0-9-amd64', 'vmlinuz-6.1.0-40-amd64', 'config-6.2.0-1-amd64'], '6.1.0-40-amd64'],
    ['6.12.43+deb13-amd64', ['vmlinuz-6.12.43+deb13-amd64', 'vmlinuz-6.12.48+deb13-amd64'], '6.12.48+deb13-amd64'],
    ['6.1.0-40-amd64', ['vmlinuz-6.1.0-9-amd64', 'vmlinuz-6.1.0-40-amd64'], null],
    ['6.1.0-9-amd64', ['vmlinuz-6.1.0-40-cloud-amd64', 'vmlinuz-6.1.0-40-amd64.dpkg-tmp'], null],
  ])('compares %s with %j', (running, files, expected) => {
    expect(findNewerKernel(running, files)).toBe(expected);
  });
});

import { exampleNetworkReport } from '../hosts/network/example-report';
import type { HostReport } from './host-service';

/** Builds the report of a healthy host that is up to date, for tests. */
export const exampleHostReport = (name: string): HostReport => ({
  disks: { problem: null, disks: [], mounts: [] },
  network: exampleNetworkReport(`10.0.0.${Number(/\d{1,2}$/.exec(name)?.[0] ?? 0) + 10}/24`),
  system: {
    hostname: name,
    operatingSystem: 'Debian GNU/Linux 13 (trixie)',
    kernel: '6.12.48+deb13-amd64',
    arch: 'x64',
    bootId: 'boot-1',
    bootedAt: '2026-01-01T03:04:05.000Z',
    failedUnits: [],
  },
  updates: {
    readOnlyReason: null,
    checkedAt: '2026-01-02T01:04:05.000Z',
    checkError: null,
    isBusy: false,
    pending: 0,
    security: 0,
    rebootReason: null,
  },
});

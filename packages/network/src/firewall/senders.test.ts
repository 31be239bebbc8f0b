import type { LocalPort } from '@quorate/core/networks/network-state';
import { describe, expect, it } from 'vitest';
import { formatTable } from './syntax';
import { renderHostBridgeTables } from './tables';
import { createSenderNumbers } from './tracking';

describe('the sender numbers of a node', () => {
  // Among this many hashes, about five pairs are equal in each field.
  const ports = Array.from({ length: 400 }, (_, index) => ({ vmId: `vm-${index}` }));

  it('are unique in both fields, and do not change when another VM leaves', () => {
    let present = ports;
    const getSender = createSenderNumbers(() => present);
    const senders = ports.map(({ vmId }) => getSender(vmId));
    for (const field of [0xfffc0000, 0x30fff]) expect(new Set(senders.map((sender) => sender & field)).size).toBe(400);
    present = ports.slice(200);
    getSender('new');
    expect(present.map(({ vmId }) => getSender(vmId))).toEqual(senders.slice(200));
  });

  it('are the same on another node', () => {
    expect(createSenderNumbers(() => ports)('vm-7')).toBe(createSenderNumbers(() => [])('vm-7'));
  });
});

describe("the addresses of a VM's other NIC on a host bridge", () => {
  const mayUseOtherAddress = (other: Partial<LocalPort>, displaced: string[] = []): boolean => {
    const nic = { vmId: 'vm', sender: 0x40001, network: 'office+default', antiSpoofing: true, forwards: [] };
    const ports = [
      { ...nic, tap: 'tap0', mac: '52:54:00:00:00:01', address: '10.0.0.1' },
      { ...nic, tap: 'tap1', mac: '52:54:00:00:00:02', address: '10.0.0.2', ...other },
    ];
    const tables = renderHostBridgeTables('filter', { ports, groups: [], tracking: null }, displaced);
    return tables.map(formatTable).join().includes('"tap0" . 10.0.0.2');
  };

  it('pass anti-spoofing', () => expect(mayUseOtherAddress({})).toBe(true));
  it('do not pass if only that NIC has security groups', () =>
    expect(mayUseOtherAddress({ securityGroups: true })).toBe(false));
  it('do not pass if they have another owner', () => expect(mayUseOtherAddress({}, ['tap1'])).toBe(false));
});

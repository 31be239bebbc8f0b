// Tests which ports stay connected when the state gives their addresses to the successor of a replaced VM.
import { getEntryKey, type LocalPort, type StateEntry } from '@quorate/core/networks/network-state';
import { expect, it } from 'vitest';
import { createNetworkModel } from './model';
import { withoutDisplaced } from './overlay-network';
import type { StateCopy } from './state/copy';

const PORT = { vmId: 'aaaaaaaa-0000', mac: '52:54:00:00:00:01', address: '10.0.0.5' } as LocalPort;
const OTHER_MAC = '52:54:00:00:00:02';

const createModel = (mac: string, predecessorShortId: string) => {
  const ids = { shortId: 'bbbbbbbb', predecessorShortId };
  const entry: StateEntry = { type: 'member', vm: 'web', ...ids, mac, address: PORT.address, selectors: [] };
  const copy = { entries: new Map([[getEntryKey(entry), entry]]), track: () => () => new Map() };
  return createNetworkModel(copy as unknown as StateCopy);
};

it.each([
  { taken: 'MAC address', mac: PORT.mac, entries: 1 },
  { taken: 'IP address', mac: OTHER_MAC, entries: 0 },
])('keeps the port of a replaced VM whose successor has its $taken', ({ mac, entries }) => {
  const model = createModel(mac, 'aaaaaaaa');
  expect(withoutDisplaced([PORT], model)).toEqual([PORT]);
  expect(model.findPortMembers(PORT)).toHaveLength(entries);
});

it.each([PORT.mac, OTHER_MAC])('omits the port of a third VM if a successor with the MAC %s has its address', (mac) => {
  const model = createModel(mac, 'cccccccc');
  expect(withoutDisplaced([PORT], model)).toEqual([]);
  expect(model.findPortMembers(PORT)).toEqual([]);
});

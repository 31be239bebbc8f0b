import { expect, it } from 'vitest';
import { findMembersWithoutFeature } from './features';

it('findMembersWithoutFeature returns the replicas whose version is too old or unknown', () => {
  const members = (...versions: (string | null)[]) => versions.map((version) => ({ version }));
  expect(findMembersWithoutFeature('vm-reboot', members('0.4.0', '0.4.1', '0.10.0'))).toEqual([]);
  expect(findMembersWithoutFeature('vm-reboot', members('0.4.0', '0.3.2', null))).toEqual(members('0.3.2', null));
});

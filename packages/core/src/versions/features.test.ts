import { expect, it } from 'vitest';
import { without } from './features';

it('a feature is on once every replica has it', () => {
  const members = (...versions: (string | null)[]) => versions.map((version) => ({ version }));
  expect(without('vm-reboot', members('0.4.0', '0.4.1', '0.10.0'))).toEqual([]);
  expect(without('vm-reboot', members('0.4.0', '0.3.2', null))).toEqual(members('0.3.2', null));
});

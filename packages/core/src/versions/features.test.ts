import { expect, it } from 'vitest';
import { without } from './features';

it('a feature is on once every replica has it', () => {
  const members = (...versions: (string | null)[]) => versions.map((version) => ({ version }));
  expect(without('sealed-payloads', members('0.2.1', '0.3.0', '0.10.0'))).toEqual([]);
  expect(without('sealed-payloads', members('0.3.0', '0.1.0', null))).toEqual(members('0.1.0', null));
});

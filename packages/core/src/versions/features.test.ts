import { expect, it } from 'vitest';
import { requireFeature } from './features';

const gate = { name: 'VM renaming', since: '0.6.0', procedures: ['vms.rename'] };
const members = (...versions: (string | null)[]) =>
  versions.map((quorateVersion, index) => ({ name: `n${index}`, quorateVersion }));

it('rejects a feature while a replica is too old, and names that replica', () => {
  expect(() => requireFeature(gate, members('0.6.0', '0.5.3'))).toThrow(
    'VM renaming requires Quorate 0.6.0 on every control plane host, but n1 runs 0.5.3',
  );
});

it('enables a feature when every replica with a known version has it', () => {
  expect(() => requireFeature(gate, members('0.6.0', '0.10.0', null))).not.toThrow();
});

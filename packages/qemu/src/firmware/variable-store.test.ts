import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { hasOvmf } from '../testing/firmware';
import { listUefiFirmware, requireUefiFirmware } from './descriptors';
import { listUefiVariables, withCurrentCertificates, withSecureBoot } from './variable-store';

const readTemplate = (secureBoot: boolean): Buffer =>
  readFileSync(requireUefiFirmware(listUefiFirmware(), { arch: 'x86_64', secureBoot }).template);
const getVariable = (store: Buffer | null, name: string): Buffer =>
  listUefiVariables(store ?? Buffer.alloc(0)).find((variable) => variable.name === name)?.data ?? Buffer.alloc(0);

/** Returns the SHA-1 thumbprints in signature lists that each hold one certificate. */
const listThumbprints = (lists: Buffer): string[] => {
  if (lists.length === 0) return [];
  const listBytes = lists.readUInt32LE(16);
  const { fingerprint } = new X509Certificate(lists.subarray(44, listBytes));
  return [fingerprint.replaceAll(':', '').toLowerCase(), ...listThumbprints(lists.subarray(listBytes))];
};

describe.skipIf(!hasOvmf)('UEFI variable store', () => {
  it("gets Microsoft's certificates of 2011 and 2023, each only once", () => {
    const store = withCurrentCertificates(readTemplate(true));
    expect(listThumbprints(getVariable(store, 'KEK'))).toEqual(
      expect.arrayContaining(['31590bfd89c9d74ed087dfac66334b3931254b30', '459ab6fb5e284d272d5e3e6abc8ed663829d632b']),
    );
    expect(listThumbprints(getVariable(store, 'db'))).toEqual(
      expect.arrayContaining([
        '580a6f4cc4e4b669b9ebdc1b2b3e087b80d0678d',
        '46def63b5ce61cf8ba0de2e6639c1019d0ed14f3',
        '45a0fa32604773c82433c3b7d59e7466b3ac0c67',
        'b5eeb4a6706048073f0ed296e7f580a790b59eaa',
        '3fb39e2b8bd183bf9e4594e72183ca60afcd4277',
      ]),
    );
    expect(withCurrentCertificates(store).equals(store)).toBe(true);
  });

  it('turns Secure Boot off and on without any other change', () => {
    const enabled = readTemplate(true);
    const disabled = withSecureBoot(enabled, false);
    expect([...getVariable(disabled, 'SecureBootEnable')]).toEqual([0]);
    expect(withSecureBoot(disabled ?? enabled, true)?.equals(enabled)).toBe(true);
    expect(withSecureBoot(enabled, true)).toBeNull();
  });

  it('rejects Secure Boot for a store that cannot enforce it', () => {
    for (const store of [readTemplate(false), Buffer.alloc(4_096)]) {
      expect(() => withSecureBoot(store, true)).toThrow('no platform key');
      expect(withSecureBoot(store, false)).toBeNull();
    }
  });
});

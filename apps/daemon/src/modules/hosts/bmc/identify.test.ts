import { toBmcUuidIds, toHardwareIds } from '@quorate/core/hosts/hardware-ids';
import { describe, expect, it } from 'vitest';
import { identifyBmc, requireSameHardware } from './identify';
import type { BmcRecord } from './store';

const UUID = '00112233-4455-6677-8899-aabbccddeeff';
const [ID = ''] = toHardwareIds({ uuid: UUID });
const toSystem = (...hardwareIds: string[]) => ({ path: null, hardwareIds });
const toHosts = (n1: string[], n2: string[] = []) => new Map(Object.entries({ n1, n2 }));

describe('the guard against the BMC of another server', () => {
  it.each([UUID, '33221100554477668899aabbccddeeff', ' ff ee dd cc bb aa 99 88 77 66 55 44 33 22 11 00\n'])(
    'verifies the UUID in the byte order %s',
    (uuid) => {
      const identity = identifyBmc({ name: 'n1' }, [toSystem(...toBmcUuidIds(uuid))], toHosts([ID]));
      expect(identity).toMatchObject({ isVerified: true, hardwareId: ID });
    },
  );

  it('ignores the placeholders of firmware', () => {
    for (const boardSerial of ['To be filled by O.E.M.', '0123456789', '00000000', 'Default string'])
      expect(toHardwareIds({ uuid: '03000200-0400-0500-0006-000700080009', boardSerial })).toEqual([]);
    expect(toHardwareIds({ uuid: 'f'.repeat(32), boardSerial: 'zm21a0 \n' })).toEqual(['board:ZM21A0']);
  });

  it('accepts an unverified BMC only on request, and never that of another host', () => {
    const allowed = { name: 'n1', allowUnverified: true };
    for (const hosts of [toHosts([]), toHosts(['board:OTHER1']), toHosts([ID], [ID])]) {
      expect(() => identifyBmc({ name: 'n1' }, [toSystem(ID)], hosts)).toThrow('cannot verify');
      expect(identifyBmc(allowed, [toSystem(ID)], hosts).isVerified).toBe(false);
    }
    expect(() => identifyBmc(allowed, [toSystem(ID)], toHosts([], [ID]))).toThrow('belongs to n2');
  });

  it('rejects a stored BMC after it or its host has got other hardware', () => {
    const record = { name: 'n1', address: 'bmc', hardwareId: ID, isVerified: true } as BmcRecord;
    requireSameHardware(record, toSystem(ID), toHosts([ID]));
    expect(() => requireSameHardware(record, toSystem('board:OTHER1'), toHosts([ID]))).toThrow('no longer');
    expect(() => requireSameHardware(record, toSystem(ID), toHosts(['board:OTHER1']))).toThrow('no longer');
  });
});

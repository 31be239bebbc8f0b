import { isoCBOR } from '@simplewebauthn/server/helpers';
import { expect, it } from 'vitest';
import { isAttestationWithoutCertificates } from './webauthn';

type CborValue = Parameters<typeof isoCBOR.encode>[0];

const encodeAttestation = (format: string, statement: Record<string, CborValue>): string => {
  const fields = { fmt: format, attStmt: new Map(Object.entries(statement)) };
  return Buffer.from(isoCBOR.encode(new Map<string, CborValue>(Object.entries(fields)))).toString('base64url');
};

it('accepts the "none" format and self attestation', () => {
  expect(isAttestationWithoutCertificates(encodeAttestation('none', {}))).toBe(true);
  expect(isAttestationWithoutCertificates(encodeAttestation('packed', { alg: -7 }))).toBe(true);
});

it('rejects certificate chains, other formats and malformed input', () => {
  expect(isAttestationWithoutCertificates(encodeAttestation('packed', { x5c: [new Uint8Array(1)] }))).toBe(false);
  expect(isAttestationWithoutCertificates(encodeAttestation('android-safetynet', {}))).toBe(false);
  expect(isAttestationWithoutCertificates('AAAA')).toBe(false);
});

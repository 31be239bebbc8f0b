/** An authenticator with one key on P-256, as WebAuthn Level 2 §6.1 and §6.5 lay its answers out; it lies where it is told to. */
import { createHash, generateKeyPairSync, randomBytes, sign } from 'node:crypto';
import type { AddPasskeyInput, BeginPasskeyOutput, PasskeyChallenge, PasskeyProof } from '@quorate/core/api/passkeys';

type Told = { readonly origin: string; readonly isVerified?: boolean; readonly counter?: number };

const FLAGS = { present: 1, verified: 4, withKey: 64 };
const sha256 = (data: string | Buffer): Buffer => createHash('sha256').update(data).digest();
const text = (bytes: Buffer): string => bytes.toString('base64url');
const hex = (digits: string): Buffer => Buffer.from(digits, 'hex');

export const createSoftAuthenticator = () => {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const id = randomBytes(16);
  let userHandle = '';
  const head = (rpId: string, { isVerified = true, counter = 0 }: Told, flags: number): Buffer =>
    Buffer.concat([
      sha256(rpId),
      Buffer.of(flags | FLAGS.present | (isVerified ? FLAGS.verified : 0), 0, 0, 0, counter),
    ]);
  const clientData = (type: string, challenge: string, { origin }: Told): Buffer =>
    Buffer.from(JSON.stringify({ type, challenge, origin }));
  return {
    make: (begun: BeginPasskeyOutput, told: Told): AddPasskeyInput['credential'] => {
      userHandle = begun.userHandle;
      const { x = '', y = '' } = publicKey.export({ format: 'jwk' });
      // CBOR: {1: 2, 3: -7, -1: 1, -2: x, -3: y}
      const cose = [
        hex('a5010203262001215820'),
        Buffer.from(x, 'base64url'),
        hex('225820'),
        Buffer.from(y, 'base64url'),
      ];
      const data = Buffer.concat([
        head(begun.rpId, told, FLAGS.withKey),
        Buffer.alloc(16),
        Buffer.of(0, id.length),
        id,
        ...cose,
      ]);
      // CBOR: {fmt: "none", attStmt: {}, authData: data}
      const attestation = Buffer.concat([
        Buffer.from('\xa3cfmtdnonegattStmt\xa0hauthDataX', 'latin1'),
        Buffer.of(data.length),
        data,
      ]);
      return {
        ticket: begun.ticket,
        credentialId: text(id),
        clientData: text(clientData('webauthn.create', begun.challenge, told)),
        attestation: text(attestation),
      };
    },
    prove: ({ ticket, challenge, rpId }: PasskeyChallenge, told: Told): PasskeyProof => {
      const data = head(rpId, told, 0);
      const client = clientData('webauthn.get', challenge, told);
      const signature = text(sign('sha256', Buffer.concat([data, sha256(client)]), privateKey));
      return {
        ticket,
        credentialId: text(id),
        clientData: text(client),
        authenticatorData: text(data),
        signature,
        userHandle,
      };
    },
  };
};

/**
 * A software WebAuthn authenticator for tests, with one P-256 key. Its responses follow WebAuthn Level 2, sections 6.1
 * and 6.5. Tests choose the origin, the user verification flag and the counter, so they can forge responses.
 */
import { createHash, generateKeyPairSync, randomBytes, sign } from 'node:crypto';
import type {
  AddPasskeyInput,
  PasskeyAssertion,
  PasskeyChallenge,
  StartPasskeyRegistrationOutput,
} from '@quorate/core/api/passkeys';

type ResponseOptions = { readonly origin: string; readonly isVerified?: boolean; readonly counter?: number };

const FLAGS = { present: 1, verified: 4, withKey: 64 };
const sha256 = (data: string | Buffer): Buffer => createHash('sha256').update(data).digest();
const toBase64Url = (bytes: Buffer): string => bytes.toString('base64url');
const fromHex = (digits: string): Buffer => Buffer.from(digits, 'hex');

/**
 * Creates an authenticator with a new key pair. `register` answers a registration challenge, and `authenticate` answers
 * a sign-in challenge.
 */
export const createSoftAuthenticator = () => {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const id = randomBytes(16);
  let userHandle = '';
  const authenticatorDataHeader = (
    rpId: string,
    { isVerified = true, counter = 0 }: ResponseOptions,
    flags: number,
  ): Buffer =>
    Buffer.concat([
      sha256(rpId),
      Buffer.of(flags | FLAGS.present | (isVerified ? FLAGS.verified : 0), 0, 0, 0, counter),
    ]);
  const clientData = (type: string, challenge: string, { origin }: ResponseOptions): Buffer =>
    Buffer.from(JSON.stringify({ type, challenge, origin }));
  return {
    register: (
      registration: StartPasskeyRegistrationOutput,
      options: ResponseOptions,
    ): AddPasskeyInput['credential'] => {
      userHandle = registration.userHandle;
      const { x = '', y = '' } = publicKey.export({ format: 'jwk' });
      // CBOR: {1: 2, 3: -7, -1: 1, -2: x, -3: y}
      const cose = [
        fromHex('a5010203262001215820'),
        Buffer.from(x, 'base64url'),
        fromHex('225820'),
        Buffer.from(y, 'base64url'),
      ];
      const data = Buffer.concat([
        authenticatorDataHeader(registration.rpId, options, FLAGS.withKey),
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
        ticket: registration.ticket,
        credentialId: toBase64Url(id),
        clientData: toBase64Url(clientData('webauthn.create', registration.challenge, options)),
        attestation: toBase64Url(attestation),
      };
    },
    authenticate: ({ ticket, challenge, rpId }: PasskeyChallenge, options: ResponseOptions): PasskeyAssertion => {
      const data = authenticatorDataHeader(rpId, options, 0);
      const client = clientData('webauthn.get', challenge, options);
      const signature = toBase64Url(sign('sha256', Buffer.concat([data, sha256(client)]), privateKey));
      return {
        ticket,
        credentialId: toBase64Url(id),
        clientData: toBase64Url(client),
        authenticatorData: toBase64Url(data),
        signature,
        userHandle,
      };
    },
  };
};

/**
 * Implements restic's encryption, AES-256-CTR with Poly1305-AES, as specified in "Keys, Encryption and MAC" of restic's
 * design document. Node.js has no standalone Poly1305, so that primitive comes from @noble/ciphers.
 */
import { createCipheriv, createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { poly1305 } from '@noble/ciphers/_poly1305.js';

/** The AES-256 key, and the two 16-byte keys of Poly1305-AES. */
export type Key = { readonly encrypt: Buffer; readonly k: Buffer; readonly r: Buffer };

export const KEY_BYTES = 64;
const NONCE_BYTES = 16;
const MAC_BYTES = 16;
/** Longer input is authenticated in slices of this size, so that the event loop stays responsive. */
const SLICE_BYTES = 2 ** 20;

/** Splits `KEY_BYTES` bytes into a key, in the order that restic uses for the output of scrypt. */
export const toKey = (bytes: Buffer): Key => ({
  encrypt: bytes.subarray(0, 32),
  k: bytes.subarray(32, 48),
  r: bytes.subarray(48, 64),
});

/** Returns the ID of a blob or a file, which is the SHA-256 hash of its content in hexadecimal. */
export const computeId = (content: Uint8Array): string => createHash('sha256').update(content).digest('hex');

/** Encrypts the parts of one message. Returns a random nonce, the parts of the ciphertext, and the MAC. */
export const encrypt = async (key: Key, ...plaintext: Uint8Array[]): Promise<Buffer[]> => {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv('aes-256-ctr', key.encrypt, nonce);
  const ciphertext = plaintext.map((part) => cipher.update(part));
  return [nonce, ...ciphertext, await computeMac(key, nonce, ciphertext)];
};

/** Returns the plaintext, or null if the key is wrong or the message was modified. */
export const decrypt = async (key: Key, message: Buffer): Promise<Buffer | null> => {
  if (message.length < NONCE_BYTES + MAC_BYTES) return null;
  const nonce = message.subarray(0, NONCE_BYTES);
  const ciphertext = message.subarray(NONCE_BYTES, -MAC_BYTES);
  if (!timingSafeEqual(await computeMac(key, nonce, [ciphertext]), message.subarray(-MAC_BYTES))) return null;
  return decryptWithoutMac(key, message);
};

/** Returns the plaintext, which the caller must authenticate by its hash, or null if the message is too short. */
export const decryptWithoutMac = (key: Key, message: Buffer): Buffer | null => {
  if (message.length < NONCE_BYTES + MAC_BYTES) return null;
  // In CTR mode, decryption is the same operation as encryption.
  const cipher = createCipheriv('aes-256-ctr', key.encrypt, message.subarray(0, NONCE_BYTES));
  return cipher.update(message.subarray(NONCE_BYTES, -MAC_BYTES));
};

const computeMac = async ({ k, r }: Key, nonce: Buffer, ciphertext: readonly Buffer[]): Promise<Buffer> => {
  const encryptedNonce = createCipheriv('aes-128-ecb', k, null).update(nonce);
  const mac = poly1305.create(Buffer.concat([r, encryptedNonce]));
  for (const part of ciphertext)
    for (let offset = 0; offset < part.length; offset += SLICE_BYTES) {
      if (offset > 0) await yieldToEventLoop();
      mac.update(part.subarray(offset, offset + SLICE_BYTES));
    }
  return Buffer.from(mac.digest());
};

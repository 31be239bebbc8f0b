/**
 * Replaces the randomness of Node.js with a seeded stream, and the functions that would use its thread pool. Keys and
 * signatures are real, but they are derived from the seed, because their bytes decide IDs, sizes and sort orders.
 */
import crypto, { type KeyObject, type X509Certificate } from 'node:crypto';
import { Transform } from 'node:stream';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { createRandom, type Random } from '../kernel/random';
import { sleep, world } from '../kernel/world';
import { replace, unmodeled } from './unmodeled';

/** The order of the curve P-256 (FIPS 186-4, D.1.2.3). */
const CURVE_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

let random: Random | undefined;
const nextRandom = (): number => {
  random ??= createRandom(world.seed, 'product');
  return random.next();
};

const fill = <T extends ArrayBufferView>(target: T): T => {
  const bytes = new Uint8Array(target.buffer, target.byteOffset, target.byteLength);
  for (let index = 0; index < bytes.length; index += 1) bytes[index] = nextRandom() * 256;
  return target;
};

const randomBytes = (size: number): Buffer => fill(Buffer.alloc(size));

const randomInt = (...bounds: number[]): number => {
  const [min = 0, max = 0] = bounds.length === 1 ? [0, ...bounds] : bounds;
  return min + Math.floor(nextRandom() * (max - min));
};

const randomUUID = (): string =>
  randomBytes(16)
    .toString('hex')
    .replace(/^(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-');

/** Returns a random scalar of P-256 with the coordinates of its point. */
const randomPoint = () => {
  const scalar = Buffer.concat([Buffer.from([1]), randomBytes(31)]);
  const exchange = crypto.createECDH('prime256v1');
  exchange.setPrivateKey(scalar);
  const point = exchange.getPublicKey();
  return { scalar, x: point.subarray(1, 33), y: point.subarray(33) };
};

const generateKeyPairSync = (type: string): { privateKey: KeyObject; publicKey: KeyObject } => {
  if (type !== 'ec') throw unmodeled(`keys of the type ${type}`);
  const [d, x, y] = Object.values(randomPoint()).map((bytes) => bytes.toString('base64url'));
  const privateKey = crypto.createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d, x, y } });
  return { privateKey, publicKey: crypto.createPublicKey(privateKey) };
};

const toBigint = (bytes: Buffer): bigint => BigInt(`0x${bytes.toString('hex')}`);

/** Inverts a scalar by Fermat's little theorem. */
const invert = (value: bigint): bigint =>
  [...(CURVE_ORDER - 2n).toString(2)].reduce(
    (result, bit) => (result * result * (bit === '1' ? value : 1n)) % CURVE_ORDER,
    1n,
  );

const toDer = (tag: number, content: Buffer): Buffer => Buffer.concat([Buffer.from([tag, content.length]), content]);

const toDerInteger = (value: bigint): Buffer => {
  const hex = value.toString(16);
  const padding = hex.length % 2 === 1 ? '0' : '00'.repeat(Number(hex >= '8'));
  return toDer(0x02, Buffer.from(`${padding}${hex}`, 'hex'));
};

/** Signs with ECDSA (FIPS 186-4, 6.4). OpenSSL would take the secret number from its own random source. */
const sign = (algorithm: string, data: Buffer, keyPem: string): Buffer => {
  const key = toBigint(Buffer.from(crypto.createPrivateKey(keyPem).export({ format: 'jwk' }).d ?? '', 'base64url'));
  const digest = toBigint(crypto.createHash(algorithm).update(data).digest());
  const { scalar, x } = randomPoint();
  const r = toBigint(x) % CURVE_ORDER;
  const s = (invert(toBigint(scalar)) * (digest + r * key)) % CURVE_ORDER;
  return toDer(0x30, Buffer.concat([toDerInteger(r), toDerInteger(s)]));
};

/** Returns the callback form of a synchronous function. */
const toCallback = (run: (...args: never[]) => unknown) => {
  const runLater = async (...args: unknown[]) => {
    await sleep(world.random.between(0.1, 1));
    return run(...(args as never[]));
  };
  const withCallback = (...args: unknown[]): void => {
    const callback = args.pop() as (error: unknown, result?: unknown) => void;
    runLater(...args).then((result) => callback(null, result), callback);
  };
  return Object.assign(withCallback, { [promisify.custom]: runLater });
};

const createGunzip = (): Transform => {
  const chunks: Buffer[] = [];
  const gunzip = toCallback(zlib.gunzipSync);
  return new Transform({
    transform: (chunk, _encoding, done) => done(null, void chunks.push(Buffer.from(chunk))),
    flush: (done) => gunzip(Buffer.concat(chunks), done),
  });
};

/** A certificate is immutable, so all hosts can share it. Every new connection would otherwise parse it again. */
const cacheCertificates = (): void => {
  const certificates = new Map<string, X509Certificate>();
  const construct = (Certificate: typeof X509Certificate, [content]: [string | Uint8Array]): X509Certificate => {
    const key = typeof content === 'string' ? content : Buffer.from(content).toString('latin1');
    const certificate = certificates.get(key) ?? new Certificate(content);
    certificates.set(key, certificate);
    return certificate;
  };
  replace(crypto, { X509Certificate: new Proxy(crypto.X509Certificate, { construct }) });
};

export const installCrypto = (): void => {
  Math.random = nextRandom;
  cacheCertificates();
  replace(globalThis.crypto, { randomUUID, getRandomValues: fill });
  replace(crypto, { randomBytes, randomInt, randomUUID, randomFillSync: fill, sign, generateKeyPairSync });
  replace(crypto, { generateKeyPair: toCallback(generateKeyPairSync), scrypt: toCallback(crypto.scryptSync) });
  replace(zlib, { gzip: toCallback(zlib.gzipSync), gunzip: toCallback(zlib.gunzipSync), createGunzip });
};

/**
 * Passwords at rest: scrypt with N=2^15, r=8, p=3 (one of the settings OWASP's Password Storage Cheat Sheet calls equivalent; 32 MiB and
 * about a quarter of a second), 16 bytes of salt. The text carries its parameters, so that they can be raised: see `isWeak`.
 */
import { randomBytes, type ScryptOptions, scrypt, timingSafeEqual } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';

export type PasswordHasher = {
  /** The normalised password (core/access/password) as text for the record. Throws RATE_LIMITED when too many wait. */
  readonly hash: (password: string, salt?: Uint8Array) => Promise<string>;
  /** False for a wrong password and for null (no such user, no password): both take the same work. Throws RATE_LIMITED. */
  readonly verify: (password: string, stored: string | null) => Promise<boolean>;
  /** True when the text was made with less work than is asked for now. */
  readonly isWeak: (stored: string) => boolean;
};

type Cost = { readonly ln: number; readonly r: number; readonly p: number };

const COST: Cost = { ln: 15, r: 8, p: 3 };
const SALT_BYTES = 16;
const HASH_BYTES = 32;
/** Each takes a core and 32 MiB: more at once would only starve everything else. */
const AT_ONCE = 2;
/** Some eight seconds of work: whoever comes later is told to come back. */
const MAX_WAITING = 64;
const PHC = /^\$scrypt\$ln=(\d{1,2}),r=(\d{1,2}),p=(\d{1,2})\$([A-Za-z0-9+/]{22,44})\$([A-Za-z0-9+/]{43,88})$/;

export const createPasswordHasher = (options: { readonly cost?: Cost } = {}): PasswordHasher => {
  const cost = options.cost ?? COST;
  const inTurn = createQueue(AT_ONCE, MAX_WAITING);
  /** Of nobody's password: verifying against it is the work for unknown names. */
  const nobody = format(cost, randomBytes(SALT_BYTES), randomBytes(HASH_BYTES));
  const verify = async (password: string, stored: string): Promise<boolean> => {
    const parsed = parse(stored);
    if (parsed === null) return false;
    return timingSafeEqual(
      await inTurn(() => derive(password, parsed.salt, { ...parsed.cost, bytes: parsed.hash.length })),
      parsed.hash,
    );
  };
  return Object.freeze({
    hash: async (password: string, salt: Uint8Array = randomBytes(SALT_BYTES)) =>
      format(cost, salt, await inTurn(() => derive(password, salt, { ...cost, bytes: HASH_BYTES }))),
    verify: async (password: string, stored: string | null) => {
      const matches = await verify(password, stored ?? nobody);
      return matches && stored !== null;
    },
    isWeak: (stored: string) => {
      const parsed = parse(stored);
      return parsed === null || parsed.cost.ln < cost.ln || parsed.cost.r < cost.r || parsed.cost.p < cost.p;
    },
  });
};

const derive = (password: string, salt: Uint8Array, { ln, r, p, bytes }: Cost & { bytes: number }): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    const options: ScryptOptions = { N: 2 ** ln, r, p, maxmem: 2 * 128 * 2 ** ln * r };
    scrypt(password, salt, bytes, options, (error, key) => (error ? reject(error) : resolve(key)));
  });

const toText = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64').replace(/=+$/, '');

const format = ({ ln, r, p }: Cost, salt: Uint8Array, hash: Uint8Array): string =>
  `$scrypt$ln=${ln},r=${r},p=${p}$${toText(salt)}$${toText(hash)}`;

const parse = (text: string): { cost: Cost; salt: Buffer; hash: Buffer } | null => {
  const [, ln, r, p, salt, hash] = PHC.exec(text) ?? [];
  if (salt === undefined || hash === undefined) return null;
  return {
    cost: { ln: Number(ln), r: Number(r), p: Number(p) },
    salt: Buffer.from(salt, 'base64'),
    hash: Buffer.from(hash, 'base64'),
  };
};

/** At most so many at once, the others in turn. */
const createQueue = (atOnce: number, maxWaiting: number) => {
  let running = 0;
  const waiting: (() => void)[] = [];
  return async <T>(work: () => Promise<T>): Promise<T> => {
    if (running >= atOnce) {
      if (waiting.length >= maxWaiting)
        throw new AppError('RATE_LIMITED', {
          message: 'too many sign-in requests are in progress',
          data: { retryAfterSeconds: 5 },
        });
      // Whoever ends hands the place over, so `running` stays as it is.
      await new Promise<void>((resolve) => waiting.push(resolve));
    } else running += 1;
    try {
      return await work();
    } finally {
      const next = waiting.shift();
      if (next) next();
      else running -= 1;
    }
  };
};

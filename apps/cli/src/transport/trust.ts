import { readFile } from 'node:fs/promises';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { TlsOptions } from '@quorate/kit/http-json';
import { normalizeFingerprint } from '@quorate/pki/fingerprint';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';

export type TrustChoice = {
  /** --ca-file: PEM. */
  readonly caFile: string | undefined;
  /** --ca-fingerprint: one, or several with commas in between while one CA replaces another. */
  readonly caFingerprint: string | undefined;
};

/** TLS settings for an endpoint; the first call may look at what it presents. */
export type Trust = (url: URL, signal: AbortSignal) => Promise<TlsOptions>;

/**
 * Whom to believe at the other end of https:
 * - a CA file: certificates of that CA, for the host that was asked or for any replica of the cluster
 * - a fingerprint: the CA that has it is looked up once, before anything is sent, and then trusted like a file
 * - several: any of them, looked up each time, because a replica may change from one to the other
 * - neither: what this machine trusts
 *
 * Throws INVALID_INPUT for an unreadable file or both at once, JOIN_FINGERPRINT_MISMATCH when an endpoint presents another CA.
 */
export const createTrust = (choice: TrustChoice): Trust => {
  const { caFile, caFingerprint } = choice;
  if (caFile !== undefined && caFingerprint !== undefined) {
    throw new AppError('INVALID_INPUT', {
      message: '--ca-file and --ca-fingerprint cannot be used together',
      hint: 'Use only one of the two options.',
    });
  }
  const pins = caFingerprint === undefined ? [] : splitPins(caFingerprint);
  if (caFingerprint !== undefined && pins.length === 0) normalizeFingerprint(caFingerprint);
  let known: Promise<string> | null = caFile === undefined ? null : readCaFile(caFile);
  return async (url, signal) => {
    if (known === null && pins.length === 0) return {};
    const ca = await (known ?? lookUpAny(url, pins, signal));
    if (pins.length === 1) known = Promise.resolve(ca);
    return { ...pinnedTlsOptions(ca), checkServerIdentity: (host, certificate) => checkEither(ca, host, certificate) };
  };
};

/** Throws INVALID_INPUT for what is no fingerprint. */
export const splitPins = (text: string): readonly string[] =>
  text
    .split(',')
    .filter((part) => part.trim() !== '')
    .map(normalizeFingerprint);

const lookUpAny = async (url: URL, [pin = '', ...others]: readonly string[], signal: AbortSignal): Promise<string> => {
  try {
    return await lookUp(url, pin, signal);
  } catch (error) {
    if (others.length === 0 || !isAppError(error, 'JOIN_FINGERPRINT_MISMATCH')) throw error;
    return lookUpAny(url, others, signal);
  }
};

/** The name that was asked for, or the role of a replica: one may be reached through a name or an address it does not know. */
const checkEither = (ca: string, host: string, certificate: PeerCertificate): Error | undefined => {
  const mismatch = checkServerIdentity(host, certificate);
  return mismatch === undefined ? undefined : pinnedTlsOptions(ca).checkServerIdentity(host, certificate);
};

const lookUp = async (url: URL, fingerprint: string, signal: AbortSignal): Promise<string> => {
  const host = url.hostname.replace(/^\[|\]$/g, '');
  try {
    return (await fetchPinnedCa({ host, port: Number(url.port || 443), fingerprint, signal })).caCertPem;
  } catch (error) {
    if (!isAppError(error, 'JOIN_UNREACHABLE')) throw error;
    throw new AppError('DAEMON_UNREACHABLE', {
      message: `no response from ${url.origin} (${String(error.data.reason)})`,
      cause: error,
      data: { ...error.data, url: url.origin },
    });
  }
};

const readCaFile = async (file: string): Promise<string> => {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read the CA file ${file}`, cause });
  });
  if (text.includes('-----BEGIN CERTIFICATE-----')) return text;
  throw new AppError('INVALID_INPUT', {
    message: `${file} does not contain a PEM certificate`,
    hint: 'Use a copy of ca/cluster-ca.crt from the data directory of a replica.',
  });
};

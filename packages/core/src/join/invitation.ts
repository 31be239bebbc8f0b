/**
 * An invitation: token, addresses and CA pin in one string that survives copy and paste.
 *
 *   qri_<base64url of JSON><checksum>
 *
 * Whoever holds it can join as often as the token allows: it is as secret as the token.
 */

import { z } from 'zod';
import { AppError } from '../errors/app-error';
import { describeIssue } from '../text/validation';
import { CHECKSUM_LENGTH, checksumOf, hasValidChecksum } from './checksum';
import { FINGERPRINT_RULE, isFingerprint } from './fingerprint';
import { parseJoinToken } from './token';

/** Longest invitation; also bounds what is decoded from an untrusted text. */
export const INVITATION_MAX_LENGTH = 4096;
const PREFIX = 'qri_';
const SHAPE = new RegExp(`^${PREFIX}[A-Za-z0-9_-]+$`);

const ReplicaUrlSchema = z
  .string()
  .max(256)
  .refine(isReplicaUrl, 'an address must be https://host:port without a path');
const InvitationSchema = z.object({
  v: z.literal(1),
  token: z.string().refine((text) => parseJoinToken(text).ok, 'it does not contain a valid join token'),
  /** Replica listeners of the cluster, at least one. */
  urls: z
    .array(ReplicaUrlSchema)
    .min(1, 'it contains no replica address')
    .max(16, 'it contains more than 16 replica addresses'),
  caFingerprint: z.string().refine(isFingerprint, `the CA fingerprint ${FINGERPRINT_RULE}`),
  /** etcd.cluster_token of the cluster; absent when it is the default. */
  clusterToken: z.string().min(1).max(128).optional(),
});
export type Invitation = Omit<z.infer<typeof InvitationSchema>, 'v'>;

/**
 * One string for `quorated join --invite`.
 *
 * @throws AppError INVALID_INPUT when a part is wrong or the whole is longer than 4 KiB.
 */
export const formatInvitation = (invitation: Invitation): string => {
  const parsed = InvitationSchema.safeParse({ v: 1, ...invitation });
  if (!parsed.success) throw refuse(`cannot create the invitation: ${messageOf(parsed.error)}`);
  const body = PREFIX + encodeBase64Url(JSON.stringify(parsed.data));
  const text = body + checksumOf(body);
  if (text.length > INVITATION_MAX_LENGTH)
    throw refuse(`the invitation would be ${text.length} characters long, but the limit is ${INVITATION_MAX_LENGTH}`);
  return text;
};

/**
 * Reads an invitation. White space inside is ignored: terminals and mail programs break long lines.
 *
 * @throws AppError INVALID_INPUT with what is wrong with it. The message never contains the token.
 */
export const parseInvitation = (text: string): Invitation => {
  if (text.length > 2 * INVITATION_MAX_LENGTH)
    throw refuse(`the invitation is longer than ${INVITATION_MAX_LENGTH} characters`);
  const compact = text.replace(/\s+/g, '');
  if (compact === '') throw refuse('the invitation is empty');
  if (parseJoinToken(compact).ok)
    throw refuse('this is a join token, not an invitation; use it with --token-path, --cp-url and --ca-fingerprint');
  if (!compact.startsWith(PREFIX)) throw refuse(`an invitation must start with "${PREFIX}"`);
  if (compact.length > INVITATION_MAX_LENGTH)
    throw refuse(`the invitation is longer than ${INVITATION_MAX_LENGTH} characters`);
  if (!SHAPE.test(compact)) throw refuse('the invitation contains an invalid character');
  if (!hasValidChecksum(compact)) throw refuse('the invitation is incomplete or mistyped: its checksum does not match');
  return decodeBody(compact.slice(PREFIX.length, -CHECKSUM_LENGTH));
};

const decodeBody = (body: string): Invitation => {
  let decoded: unknown;
  try {
    decoded = JSON.parse(decodeBase64Url(body));
  } catch (cause) {
    throw new AppError('INVALID_INPUT', { message: 'the invitation cannot be decoded', hint: HINT, cause });
  }
  const version = z.object({ v: z.number() }).safeParse(decoded);
  if (version.success && version.data.v !== 1)
    throw refuse(
      `the invitation uses format version ${version.data.v}, but this release supports only version 1; install the release that the cluster runs`,
    );
  const parsed = InvitationSchema.safeParse(decoded);
  if (!parsed.success) throw refuse(`the invitation is invalid: ${messageOf(parsed.error)}`);
  const { v: _, ...invitation } = parsed.data;
  return invitation;
};

const HINT = 'Copy the invitation again, or create a new one with "quorate cluster join-token create".';
const refuse = (message: string): AppError => new AppError('INVALID_INPUT', { message, hint: HINT });

/** Key and rule of each problem; values stay out, one of them is the token. */
const messageOf = (error: z.ZodError): string =>
  error.issues.map(({ path, message }) => describeIssue(path.join('.') || 'content', message)).join('; ');

function isReplicaUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const url = new URL(text);
  return (
    url.protocol === 'https:' &&
    url.pathname === '/' &&
    url.search === '' &&
    url.hash === '' &&
    url.username === '' &&
    url.password === ''
  );
}

const encodeBase64Url = (text: string): string => {
  // The schema bounds it: some thousand arguments at most.
  const binary: string = Reflect.apply(String.fromCharCode, null, new TextEncoder().encode(text));
  return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
};

const decodeBase64Url = (text: string): string => {
  const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  return new TextDecoder('utf-8', { fatal: true }).decode(
    Uint8Array.from(binary, (character) => character.charCodeAt(0)),
  );
};

/** On the replica listener. */
export const INSTALL_PATHS = {
  ca: '/install/ca.pem',
  program: '/install/quorate.tar',
  runtime: '/install/runtime.tar',
} as const;

type Installing = {
  readonly from: string;
  readonly caSha256: string;
  readonly invitation: string;
  readonly isNode?: boolean;
};

/**
 * One line that makes a host without Quorate a replica, or a node: it fetches the program from a replica of the cluster.
 * For a shell on the new host. Only the CA is fetched from somebody who is not known yet; nothing else is before its SHA-256 was compared.
 *
 * @param from a replica listener, https://HOST:PORT
 * @param caSha256 of the PEM text of the CA as that listener gives it, in hex
 */
export const installCommand = ({ from, caSha256, invitation, isNode = false }: Installing): string =>
  [
    `sudo sh -c 'set -e; cd "$(mktemp -d)"`,
    `curl -fsSko ca.pem --noproxy "*" ${from}${INSTALL_PATHS.ca}`,
    `echo "${caSha256}  ca.pem" | sha256sum -c --quiet`,
    `curl -fsS --retry 5 --cacert ca.pem --noproxy "*" ${from}${INSTALL_PATHS.program} | tar -x`,
    `QUORATE_FROM=${from} sh quorate/install.sh ${isNode ? '--node ' : ''}--invite ${invitation}'`,
  ].join('; ');

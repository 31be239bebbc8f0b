/**
 * Formats and parses invitations, and builds the install command that contains one. An invitation holds a join token,
 * replica addresses and the CA fingerprint in one string that is safe to copy and paste:
 * `qri_<base64url of JSON><checksum>`.
 *
 * An invitation is as secret as its token, because anyone who has it can join as often as the token allows.
 */

import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { describeIssue } from '../text/validation';
import { CHECKSUM_LENGTH, computeChecksum, hasValidChecksum } from './checksum';
import { FINGERPRINT_RULE, isFingerprint } from './fingerprint';
import { parseJoinToken } from './token';

/** The maximum length of an invitation, which also limits how much untrusted input is decoded. */
export const INVITATION_MAX_LENGTH = 4096;
const PREFIX = 'qri_';
const SHAPE = new RegExp(`^${PREFIX}[A-Za-z0-9_-]+$`);

const ReplicaUrlSchema = z
  .string()
  .max(256)
  .refine(isReplicaUrl, 'an address must be https://host:port without a path');
// @stored invitation
export const InvitationSchema = z.object({
  v: z.literal(1),
  token: z.string().refine((text) => parseJoinToken(text).ok, 'it does not contain a valid join token'),
  /** The URLs of the cluster's replica listeners. */
  urls: z
    .array(ReplicaUrlSchema)
    .min(1, 'it contains no replica address')
    .max(16, 'it contains more than 16 replica addresses'),
  caFingerprint: z.string().refine(isFingerprint, `the CA fingerprint ${FINGERPRINT_RULE}`),
  /** The cluster's `etcd.cluster_token`. Absent if it is the default. */
  clusterToken: z.string().min(1).max(128).optional(),
  /** Absent in the invitation of a replica. The cluster checks the kind of the token, and does not rely on this field. */
  role: z.literal('node').optional(),
  /** The cluster makes a witness of a host that uses a witness's token. The host applies `mayRunVms` itself. */
  witness: z.literal(true).optional(),
  vms: z.literal(false).optional(),
  /** The name of the host that the invitation replaces. */
  name: MemberNameSchema.optional(),
});
export type Invitation = Omit<z.infer<typeof InvitationSchema>, 'v'>;

/** Returns false if a host that joins with this invitation must run no VMs, even if it is configured to. */
export const mayRunVms = ({ witness, vms }: Pick<Invitation, 'witness' | 'vms'>): boolean => !witness && vms !== false;

/**
 * Encodes an invitation for `quorated join --invite`.
 *
 * @throws AppError `INVALID_INPUT` if a field is invalid or the result is longer than 4 KiB.
 */
export const formatInvitation = (invitation: Invitation): string => {
  const parsed = InvitationSchema.safeParse({ v: 1, ...invitation });
  if (!parsed.success) throw invalidInvitation(`cannot create the invitation: ${describeIssues(parsed.error)}`);
  const body = PREFIX + encodeBase64Url(JSON.stringify(parsed.data));
  const text = body + computeChecksum(body);
  if (text.length > INVITATION_MAX_LENGTH)
    throw invalidInvitation(
      `the invitation would be ${text.length} characters long, but the limit is ${INVITATION_MAX_LENGTH}`,
    );
  return text;
};

/**
 * Parses an invitation. Whitespace is ignored, because terminals and email clients wrap long lines.
 *
 * @throws AppError `INVALID_INPUT` if the text is not a valid invitation. The message never contains the token.
 */
export const parseInvitation = (text: string): Invitation => {
  if (text.length > 2 * INVITATION_MAX_LENGTH)
    throw invalidInvitation(`the invitation is longer than ${INVITATION_MAX_LENGTH} characters`);
  const compact = text.replace(/\s+/g, '');
  if (compact === '') throw invalidInvitation('the invitation is empty');
  if (parseJoinToken(compact).ok)
    throw invalidInvitation(
      'this is a join token, not an invitation; use it with --token-path, --cp-url and --ca-fingerprint',
    );
  if (!compact.startsWith(PREFIX)) throw invalidInvitation(`an invitation must start with "${PREFIX}"`);
  if (compact.length > INVITATION_MAX_LENGTH)
    throw invalidInvitation(`the invitation is longer than ${INVITATION_MAX_LENGTH} characters`);
  if (!SHAPE.test(compact)) throw invalidInvitation('the invitation contains an invalid character');
  if (!hasValidChecksum(compact))
    throw invalidInvitation('the invitation is incomplete or mistyped: its checksum does not match');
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
    throw invalidInvitation(
      `the invitation uses format version ${version.data.v}, but this release supports only version 1; install the release that the cluster runs`,
    );
  const parsed = InvitationSchema.safeParse(decoded);
  if (!parsed.success) throw invalidInvitation(`the invitation is invalid: ${describeIssues(parsed.error)}`);
  const { v: _, ...invitation } = parsed.data;
  return invitation;
};

const HINT = advice`Copy the invitation again, or create a new one with ${step('add-host')}.`;
const invalidInvitation = (message: string): AppError => new AppError('INVALID_INPUT', { message, hint: HINT });

/** Lists the path and message of each issue. Values are omitted, because one of them is the token. */
const describeIssues = (error: z.ZodError): string =>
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
  // The schema limits the length, so this passes at most a few thousand arguments.
  const binary: string = Reflect.apply(String.fromCharCode, null, new TextEncoder().encode(text));
  return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
};

const decodeBase64Url = (text: string): string => {
  const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  return new TextDecoder('utf-8', { fatal: true }).decode(
    Uint8Array.from(binary, (character) => character.charCodeAt(0)),
  );
};

/** The paths on the replica listener from which a new host downloads Quorate. */
export const INSTALL_PATHS = {
  ca: '/install/ca.pem',
  program: '/install/quorate.tar',
  runtime: '/install/runtime.tar',
} as const;

type InstallOptions = {
  readonly from: string;
  readonly caSha256: string;
  readonly invitation: string;
  readonly isNode?: boolean;
  /** More arguments of the join, and further commands, with a leading space. They must contain no single quote. */
  readonly suffix?: string;
};

/**
 * Builds a shell command that installs Quorate on a new host and joins the host as a replica or a node.
 *
 * The command downloads the package from a replica. Only the CA certificate is downloaded without TLS verification, and
 * its hash is checked before anything else is downloaded.
 *
 * @param from - The URL of a replica listener, https://HOST:PORT.
 * @param caSha256 - The hex SHA-256 hash of the CA's PEM text, as that listener serves it.
 */
export const installCommand = ({ from, caSha256, invitation, isNode = false, suffix = '' }: InstallOptions): string =>
  [
    `sudo sh -c 'set -e; cd "$(mktemp -d)"`,
    `curl -fsSko ca.pem --noproxy "*" ${from}${INSTALL_PATHS.ca}`,
    `echo "${caSha256}  ca.pem" | sha256sum -c --quiet`,
    `curl -fsS --retry 5 --cacert ca.pem --noproxy "*" ${from}${INSTALL_PATHS.program} | tar -x`,
    `QUORATE_FROM=${from} sh quorate/install.sh ${isNode ? '--node ' : ''}--invite ${invitation}${suffix}'`,
  ].join('; ');

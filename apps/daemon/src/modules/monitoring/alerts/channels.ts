/**
 * Validates the input for an alert channel and converts it to a stored record, in which the URL and the secret are
 * encrypted.
 */
import {
  type ChannelRecord,
  type ChannelTarget,
  ChannelTargetSchema,
  channelContext,
} from '@quorate/core/alerts/channel';
import type { PutChannelInput } from '@quorate/core/api/alerts';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import type { SecretCipher } from '@quorate/pki/secret-cipher';

/**
 * Decrypts the URL and the secret of a channel.
 *
 * @throws AppError `DECRYPTION_FAILED` if the cipher does not have the right key.
 */
export const decryptTarget = ({ name, ciphertext }: ChannelRecord, cipher: SecretCipher): ChannelTarget =>
  ChannelTargetSchema.parse(JSON.parse(cipher.decrypt(ciphertext, channelContext(name)).toString('utf8')));

type BuildChannelOptions = {
  readonly before: ChannelRecord | undefined;
  readonly cipher: SecretCipher;
  readonly by: string;
  readonly newSecret: string;
};

/**
 * Builds the record for a new or updated channel. A webhook without a secret gets `newSecret`.
 *
 * @throws AppError `INVALID_INPUT` if the input does not fit the channel's kind.
 */
export const buildChannelRecord = (
  input: PutChannelInput,
  { before, cipher, by, newSecret }: BuildChannelOptions,
): ChannelRecord => {
  const { name, kind, severity, quiet } = input;
  // A user must be able to replace a channel that was encrypted with a lost key.
  const previousTarget = before?.kind === kind ? tryOrNull(() => decryptTarget(before, cipher)) : null;
  const address =
    input.url ??
    previousTarget?.url ??
    throwInvalidInput('url: a URL is required when you create an alert channel or change its kind');
  const url = new URL(address);
  const origin = `${url.protocol}//${url.host}`;
  validateChannelInput(input, url);
  // Keep the previous secret only if the origin is unchanged, so that a secret is never sent to another host.
  const secret = input.secret ?? (origin === before?.origin ? previousTarget?.secret : null) ?? null;
  if (kind === 'mail' && url.username !== '' && secret === null)
    throwInvalidInput(`secret: the password of SMTP user ${url.username} is required`);
  const target: ChannelTarget = { url: address, secret: secret ?? (kind === 'webhook' ? newSecret : null) };
  const isTargetUnchanged =
    before !== undefined && previousTarget?.url === target.url && previousTarget.secret === target.secret;
  const encryptedFields = isTargetUnchanged
    ? { ciphertext: before.ciphertext, failure: before.failure }
    : { ciphertext: cipher.encrypt(JSON.stringify(target), channelContext(name)), failure: null };
  return {
    ...before,
    v: 1,
    name,
    kind,
    origin,
    from: input.from ?? null,
    to: input.to,
    severity,
    quiet,
    updatedBy: by,
    ...encryptedFields,
  };
};

const validateChannelInput = ({ kind, from, to, secret }: PutChannelInput, url: URL): void => {
  const isMail = kind === 'mail';
  if (url.protocol.startsWith('smtp') !== isMail)
    throwInvalidInput(
      `url: the URL of ${kind} alert channels must start with ${isMail ? 'smtp:// or smtps://' : 'https:// or http://'}`,
    );
  if (isMail && (from === undefined || to.length === 0))
    throwInvalidInput('from, to: an email alert channel requires a sender and at least one recipient');
  if (!isMail && (from !== undefined || to.length > 0))
    throwInvalidInput('from, to: these fields apply only to email alert channels');
  if (isMail && url.password !== '')
    throwInvalidInput('url: pass the SMTP password as the secret instead of including it in the URL');
  if (isMail && tryOrNull(() => decodeURIComponent(url.username)) === null)
    throwInvalidInput('url: encode a % in the username as %25');
  if (isMail && secret !== undefined && url.username === '')
    throwInvalidInput('url: a password requires a username in the URL, as in smtp://USER@HOST:587');
  if (kind === 'slack' && secret !== undefined)
    throwInvalidInput(
      'secret: a Slack alert channel does not use a secret, because its webhook URL contains the credentials',
    );
};

const throwInvalidInput = (message: string): never => {
  throw new AppError('INVALID_INPUT', { message });
};

/** What a channel that is asked for becomes. Pure but for the seal. */
import { type ChannelRow, type Target, TargetSchema } from '@quorate/core/alerts/channel';
import type { PutChannelInput } from '@quorate/core/api/alerts';
import { AppError } from '@quorate/core/errors/app-error';
import type { Sealer } from '@quorate/pki/seal';

/** What URL and secret of a channel are sealed for. */
export const channelContext = (name: string): string => `alert channel/${name}`;

/** Throws DECRYPTION_FAILED. */
export const targetOf = ({ name, sealed }: ChannelRow, sealer: Sealer): Target =>
  TargetSchema.parse(JSON.parse(sealer.open(sealed, channelContext(name)).toString('utf8')));

type Making = {
  readonly before: ChannelRow | undefined;
  readonly sealer: Sealer;
  readonly by: string;
  readonly newSecret: string;
};

/** `newSecret`: for a webhook that is given none. Throws INVALID_INPUT. */
export const makeChannel = (input: PutChannelInput, { before, sealer, by, newSecret }: Making): ChannelRow => {
  const { name, kind, severity, quiet } = input;
  const former = before?.kind === kind ? readable(() => targetOf(before, sealer)) : null;
  const address =
    input.url ?? former?.url ?? refuse('url: a URL is required when you create an alert channel or change its kind');
  const url = new URL(address);
  const origin = `${url.protocol}//${url.host}`;
  requireFitting(input, url);
  // A secret is never sent to another host than the one that it was given for.
  const given = input.secret ?? (origin === before?.origin ? former?.secret : null) ?? null;
  if (kind === 'mail' && url.username !== '' && given === null)
    refuse(`secret: the password of SMTP user ${url.username} is required`);
  const target: Target = { url: address, secret: given ?? (kind === 'webhook' ? newSecret : null) };
  const isSame = before !== undefined && former?.url === target.url && former.secret === target.secret;
  const kept = isSame
    ? { sealed: before.sealed, failure: before.failure }
    : { sealed: sealer.seal(JSON.stringify(target), channelContext(name)), failure: null };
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
    ...kept,
  };
};

const requireFitting = ({ kind, from, to, secret }: PutChannelInput, url: URL): void => {
  const isMail = kind === 'mail';
  if (url.protocol.startsWith('smtp') !== isMail)
    refuse(
      `url: the URL of ${kind} alert channels must start with ${isMail ? 'smtp:// or smtps://' : 'https:// or http://'}`,
    );
  if (isMail && (from === undefined || to.length === 0))
    refuse('from, to: an email alert channel requires a sender and at least one recipient');
  if (!isMail && (from !== undefined || to.length > 0))
    refuse('from, to: these fields apply only to email alert channels');
  if (isMail && url.password !== '')
    refuse('url: pass the SMTP password as the secret instead of including it in the URL');
  if (isMail && readable(() => decodeURIComponent(url.username)) === null)
    refuse('url: encode a % in the username as %25');
  if (isMail && secret !== undefined && url.username === '')
    refuse('url: a password requires a username in the URL, as in smtp://USER@HOST:587');
  if (kind === 'slack' && secret !== undefined)
    refuse('secret: a Slack alert channel does not use a secret, because its webhook URL contains the credentials');
};

const refuse = (message: string): never => {
  throw new AppError('INVALID_INPUT', { message });
};

/** What was sealed with a key that is lost is set anew. */
const readable = <T>(read: () => T): T | null => {
  try {
    return read();
  } catch {
    return null;
  }
};

/** What a channel that is asked for becomes. Pure but for the seal. */
import { type ChannelRow, type Target, TargetSchema } from '@quorate/core/alerts/channel';
import type { PutChannelInput } from '@quorate/core/api/alerts';
import { AppError } from '@quorate/core/errors/app-error';
import type { Sealer } from '../../pki/seal';

/** What URL and secret of a channel are sealed for. */
export const channelContext = (name: string): string => `alert channel/${name}`;

/** Throws SEAL_BROKEN. */
export const targetOf = ({ name, sealed }: ChannelRow, sealer: Sealer): Target =>
  TargetSchema.parse(JSON.parse(sealer.open(sealed, channelContext(name)).toString('utf8')));

type Making = { readonly before: ChannelRow | undefined; readonly sealer: Sealer; readonly by: string; readonly newSecret: string };

/** `newSecret`: for a webhook that is given none. Throws INVALID_INPUT. */
export const makeChannel = (input: PutChannelInput, { before, sealer, by, newSecret }: Making): ChannelRow => {
  const { name, kind, severity, quiet } = input;
  const former = before?.kind === kind ? readable(() => targetOf(before, sealer)) : null;
  const address = input.url ?? former?.url ?? refuse('url: a new channel, and one of another kind, needs its URL');
  const url = new URL(address);
  const origin = `${url.protocol}//${url.host}`;
  requireFitting(input, url);
  // A secret is never sent to another host than the one that it was given for.
  const given = input.secret ?? (origin === before?.origin ? former?.secret : null) ?? null;
  if (kind === 'mail' && url.username !== '' && given === null) refuse(`secret: the password of ${url.username} is missing`);
  const target: Target = { url: address, secret: given ?? (kind === 'webhook' ? newSecret : null) };
  const isSame = before !== undefined && former?.url === target.url && former.secret === target.secret;
  const kept = isSame
    ? { sealed: before.sealed, failure: before.failure }
    : { sealed: sealer.seal(JSON.stringify(target), channelContext(name)), failure: null };
  return { ...before, v: 1, name, kind, origin, from: input.from ?? null, to: input.to, severity, quiet, updatedBy: by, ...kept };
};

const requireFitting = ({ kind, from, to, secret }: PutChannelInput, url: URL): void => {
  const isMail = kind === 'mail';
  if (url.protocol.startsWith('smtp') !== isMail) refuse(`url: that of ${kind} begins with ${isMail ? 'smtp:// or smtps://' : 'https:// or http://'}`);
  if (isMail && (from === undefined || to.length === 0)) refuse('from, to: mail needs a sender and somebody who gets it');
  if (!isMail && (from !== undefined || to.length > 0)) refuse('from, to: only mail has them');
  if (isMail && url.password !== '') refuse('url: give the password as the secret, not in the URL');
  if (isMail && readable(() => decodeURIComponent(url.username)) === null) refuse('url: write a % in the name of the user as %25');
  if (isMail && secret !== undefined && url.username === '') refuse('url: a password needs its user, smtp://USER@HOST:587');
  if (kind === 'slack' && secret !== undefined) refuse('secret: the URL of such a hook is its secret, it takes no other');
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

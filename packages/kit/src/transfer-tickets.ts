/** Tickets: who has one may fetch or send one file, for a while. They are signed, not kept; where all replicas sign alike, any of them takes what another gave. */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from './clock';

export type Transfer = 'download' | 'upload';
/** Long enough to begin, and to go on with a download that broke off; a transfer that has begun is not cut off. */
const TICKET_MS = 15 * 60_000;

/** From one byte up to and with another. */
export type ByteRange = { readonly first: number; readonly last: number };

type TicketDeps = {
  readonly clock: Pick<Clock, 'now'>;
  /** Asked for each time. */
  readonly secret: () => Uint8Array;
  /** The call that gives a new one; default: that of a snapshot. */
  readonly askAt?: (what: Transfer, name: string) => string;
};

export const createTransferTickets = ({
  clock,
  secret,
  askAt = (what, name) => `POST /v1/backups/${name}/${what}`,
}: TicketDeps) => {
  const macOf = (what: Transfer, name: string, expiresAtMs: number): Buffer =>
    createHmac('sha256', secret())
      .update(JSON.stringify([what, name, expiresAtMs]))
      .digest();
  return {
    give: (what: Transfer, name: string): { readonly ticket: string; readonly expiresAt: string } => {
      const expiresAtMs = clock.now() + TICKET_MS;
      return {
        ticket: `${expiresAtMs}.${macOf(what, name, expiresAtMs).toString('base64url')}`,
        expiresAt: new Date(expiresAtMs).toISOString(),
      };
    },
    /** Throws FORBIDDEN. */
    require: (what: Transfer, name: string, ticket: string): void => {
      const [, expires = '', mac = ''] = /^(\d{1,15})\.([\w-]{43})$/.exec(ticket) ?? [];
      const given = Buffer.from(mac, 'base64url');
      const expected = macOf(what, name, Number(expires));
      if (given.length === expected.length && timingSafeEqual(given, expected) && Number(expires) > clock.now()) return;
      throw new AppError('FORBIDDEN', {
        message: `the ${what} URL for ${name} is invalid or has expired`,
        hint: `Request a new URL with ${askAt(what, name)}.`,
      });
    },
  };
};
export type TransferTickets = ReturnType<typeof createTransferTickets>;

/**
 * Tickets for signed download and upload URLs. A ticket allows its bearer to transfer one file for a limited time.
 * Tickets are signed and not stored, so every replica with the same secret accepts the tickets of the others.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from './clock';

export type TransferDirection = 'download' | 'upload';
/** Long enough to start a transfer and to resume an interrupted download. Expiry does not stop a running transfer. */
const TICKET_TTL_MS = 15 * 60_000;

/** A range of byte offsets. Both ends are inclusive. */
export type ByteRange = { readonly first: number; readonly last: number };

type TicketDeps = {
  readonly clock: Pick<Clock, 'now'>;
  /** Returns the signing key. It is called for each operation, so the key can change. */
  readonly secret: () => Uint8Array;
  /** Returns the API call that issues a new ticket, for error hints. Default: the call for cluster backups. */
  readonly describeTicketRequest?: (direction: TransferDirection, name: string) => string;
};

/** Creates the functions that issue and verify tickets. A ticket has the form `<expiry in Unix ms>.<HMAC-SHA-256>`. */
export const createTransferTickets = ({
  clock,
  secret,
  describeTicketRequest = (direction, name) => `POST /v1/backups/${name}/${direction}`,
}: TicketDeps) => {
  const computeMac = (direction: TransferDirection, name: string, expiresAtMs: number): Buffer =>
    createHmac('sha256', secret())
      .update(JSON.stringify([direction, name, expiresAtMs]))
      .digest();
  return {
    issue: (direction: TransferDirection, name: string): { readonly ticket: string; readonly expiresAt: string } => {
      const expiresAtMs = clock.now() + TICKET_TTL_MS;
      return {
        ticket: `${expiresAtMs}.${computeMac(direction, name, expiresAtMs).toString('base64url')}`,
        expiresAt: new Date(expiresAtMs).toISOString(),
      };
    },
    /**
     * Verifies a ticket.
     *
     * @throws AppError `FORBIDDEN` if the ticket is invalid, has expired or is for another transfer.
     */
    verify: (direction: TransferDirection, name: string, ticket: string): void => {
      const [, expires = '', mac = ''] = /^(\d{1,15})\.([\w-]{43})$/.exec(ticket) ?? [];
      const actual = Buffer.from(mac, 'base64url');
      const expected = computeMac(direction, name, Number(expires));
      if (actual.length === expected.length && timingSafeEqual(actual, expected) && Number(expires) > clock.now())
        return;
      throw new AppError('FORBIDDEN', {
        message: `the ${direction} URL for ${name} is invalid or has expired`,
        hint: `Request a new URL with ${describeTicketRequest(direction, name)}.`,
      });
    },
  };
};
export type TransferTickets = ReturnType<typeof createTransferTickets>;

/**
 * Certificates that ended before their time, because their member left: what this replica and its etcd refuse.
 *
 * Owns: the list in memory and the file that etcd reads anew for each connection. The list is what etcd's records, this disk and other replicas know,
 * together: it only grows, so data that went back in time, a restore or a replica that was away bring nothing back into force. Never: keeps etcd from serving;
 * a file that is gone or damaged is written anew.
 */
import type { Clock } from '@quorate/kit/clock';
import { createFeed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import type { ClusterCa } from '@quorate/pki/api';
import {
  type EndedCertificate,
  readRevocationList,
  restoreRevocationFile,
  type SavedList,
  saveRevocationList,
  serialOf,
} from '@quorate/pki/revocation-list';
import { ENDED_FOR_MS, type EndedCertificatesStore } from './ended-certificates-store';

export type EndedCertificatesDeps = {
  readonly store: EndedCertificatesStore;
  readonly pkiDir: string;
  /** As it was when this run began. */
  readonly found: { readonly saved: SavedList; readonly isLost: boolean };
  readonly ca: () => ClusterCa;
  /** The CAs that this run trusts. */
  readonly trust: { readonly pem: string };
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/** Far more than there are replicas. */
const HEARD_LIMIT = 64;

export const createEndedCertificates = (deps: EndedCertificatesDeps) => {
  const { store, pkiDir, found, ca, clock, logger } = deps;
  let saved = found.saved;
  const known = new Map(saved.ended.map(({ serial, atMs }) => [serial, atMs]));
  /** Lists of others that hold nothing new; each signs its own. */
  const heard = new Set<string>();
  const revoked = createFeed(0);
  if (found.isLost)
    logger.warn(
      { pkiDir },
      'failed to read the certificate revocation list; rebuilding the list from the other replicas',
    );

  const isOver = ({ atMs }: EndedCertificate): boolean => clock.now() - atMs > ENDED_FOR_MS;
  const present = (): EndedCertificate[] =>
    [...known].map(([serial, atMs]) => ({ serial, atMs })).filter((one) => !isOver(one));

  const write = async (): Promise<void> => {
    const ended = present();
    const signer = ca();
    const isSigned = ended.length === 0 || saved.signedBy === (signer.keyPem === null ? null : signer.fingerprint);
    if (ended.length === saved.ended.length && isSigned) return restoreRevocationFile(pkiDir, saved);
    const before = new Set(saved.ended.map(({ serial }) => serial));
    saved = await saveRevocationList(signer, pkiDir, { ended, nowMs: clock.now() });
    revoked.set(revoked.get() + ended.filter(({ serial }) => !before.has(serial)).length);
  };
  // One after the other: of two files the one that is written last has to know all.
  let last = Promise.resolve();
  const settle = (): Promise<void> => {
    last = last.catch(() => undefined).then(write);
    return last;
  };
  const learn = async (ended: readonly EndedCertificate[]): Promise<void> => {
    const fresh = ended.filter((one) => !known.has(one.serial) && !isOver(one));
    if (fresh.length === 0) return;
    for (const { serial, atMs } of fresh) known.set(serial, atMs);
    logger.info({ certificates: fresh.length }, 'revoked the certificates of a removed member');
    await settle();
  };

  return {
    /** When this certificate ended, milliseconds since the epoch; null: it holds. */
    endedAt: (certificate: { readonly serialNumber: string }): number | null =>
      known.get(serialOf(certificate)) ?? null,
    /** Yields how many certificates have ended since this replica started: at once, and whenever etcd refuses more of them. */
    revocations: revoked.watch,
    /** The serial numbers of all ended certificates, oldest first. */
    serials: (): readonly string[] =>
      present()
        .sort((one, other) => one.atMs - other.atMs)
        .map(({ serial }) => serial),
    /** For other replicas, base64; null: nothing has ended, or this one cannot sign it. */
    list: (): string | null => (saved.signedBy === null || saved.ended.length === 0 ? null : saved.crl),
    /** What another replica knows. A list that the CA did not sign is nobody's. Never throws: what could not be written is, by the next turn. */
    hear: async (list: string): Promise<void> => {
      if (heard.has(list)) return;
      if (heard.size >= HEARD_LIMIT) heard.clear();
      heard.add(list);
      const ended = await readRevocationList(Buffer.from(list, 'base64'), deps.trust.pem).catch(() => []);
      await learn(ended).catch((error: unknown) =>
        logger.warn({ err: error }, 'failed to write the certificate revocation list'),
      );
    },
    /** Writes the file anew where it is not what it should be. */
    mend: settle,
    /** One turn: takes what the store knows, and gives back what it has forgotten. */
    follow: async (signal: AbortSignal): Promise<void> => {
      // The file first: it has to be right also while etcd does not answer.
      await settle();
      const stored = await store.list({ serializable: true, signal });
      await learn(stored);
      const serials = new Set(stored.map(({ serial }) => serial));
      const forgotten = present().filter(({ serial }) => !serials.has(serial));
      if (forgotten.length > 0 && ca().keyPem !== null) await store.add(forgotten, { signal });
    },
  };
};

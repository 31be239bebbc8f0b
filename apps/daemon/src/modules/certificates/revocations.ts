/**
 * Maintains this replica's certificate revocation list (CRL), in memory and in the file that etcd reads for each new
 * peer connection. The list is the union of the records in etcd, the file on disk and the lists of other replicas.
 * Entries are removed only by age, so a restore, reverted data or a long outage cannot make a revoked certificate valid
 * again. A missing or corrupt file is rewritten, so that it never keeps etcd from serving.
 */
import type { Clock } from '@quorate/kit/clock';
import { createFeed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import {
  getSerial,
  parseRevocationList,
  type RevokedCertificate,
  restoreRevocationFile,
  type SavedRevocationList,
  saveRevocationList,
} from '@quorate/pki/revocation-list';
import type { ClusterCa } from '@quorate/pki/types';
import { REVOCATION_TTL_MS, type RevocationsStore } from './revocations-store';

export type RevocationsDeps = {
  readonly store: RevocationsStore;
  readonly pkiDir: string;
  /** The list that was loaded from disk at startup. `isLost` is true if the file could not be read. */
  readonly initial: { readonly saved: SavedRevocationList; readonly isLost: boolean };
  readonly ca: () => ClusterCa;
  /** The CAs that this run trusts. */
  readonly trust: { readonly pem: string };
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/** The cache size for lists received from other replicas. It is far larger than the number of replicas. */
const MAX_MERGED_LISTS = 64;

/** Creates the revocation list from the copy that was loaded at startup. */
export const createRevocations = (deps: RevocationsDeps) => {
  const { store, pkiDir, initial, ca, clock, logger } = deps;
  let saved = initial.saved;
  const revokedAtBySerial = new Map(saved.revoked.map(({ serial, atMs }) => [serial, atMs]));
  /** The lists from other replicas that were already merged. They differ because each replica signs its own list. */
  const mergedLists = new Set<string>();
  const revocationCount = createFeed(0);
  if (initial.isLost)
    logger.warn(
      { pkiDir },
      'failed to read the certificate revocation list; rebuilding the list from the other replicas',
    );

  const isExpired = ({ atMs }: RevokedCertificate): boolean => clock.now() - atMs > REVOCATION_TTL_MS;
  const listUnexpired = (): RevokedCertificate[] =>
    [...revokedAtBySerial].map(([serial, atMs]) => ({ serial, atMs })).filter((entry) => !isExpired(entry));

  const write = async (): Promise<void> => {
    const entries = listUnexpired();
    const signer = ca();
    const isSigned = entries.length === 0 || saved.signedBy === (signer.keyPem === null ? null : signer.fingerprint);
    if (entries.length === saved.revoked.length && isSigned) return restoreRevocationFile(pkiDir, saved);
    const savedSerials = new Set(saved.revoked.map(({ serial }) => serial));
    saved = await saveRevocationList(signer, pkiDir, { revoked: entries, nowMs: clock.now() });
    revocationCount.set(revocationCount.get() + entries.filter(({ serial }) => !savedSerials.has(serial)).length);
  };
  // Writes are serialized, so that the file that is written last contains all entries.
  let lastWrite = Promise.resolve();
  const syncFile = (): Promise<void> => {
    lastWrite = lastWrite.catch(() => undefined).then(write);
    return lastWrite;
  };
  const addEntries = async (entries: readonly RevokedCertificate[]): Promise<void> => {
    const newEntries = entries.filter((entry) => !revokedAtBySerial.has(entry.serial) && !isExpired(entry));
    if (newEntries.length === 0) return;
    for (const { serial, atMs } of newEntries) revokedAtBySerial.set(serial, atMs);
    logger.info({ certificates: newEntries.length }, 'revoked the certificates of a removed member');
    await syncFile();
  };

  return {
    /** Returns the revocation time of a certificate in Unix milliseconds, or null if it is not revoked. */
    revokedAt: (certificate: { readonly serialNumber: string }): number | null =>
      revokedAtBySerial.get(getSerial(certificate)) ?? null,
    /**
     * Yields the number of certificates revoked since this replica started, immediately and whenever more are written
     * to the CRL file.
     */
    revocations: revocationCount.watch,
    /** Returns the serial numbers of all revoked certificates, oldest first. */
    serials: (): readonly string[] =>
      listUnexpired()
        .sort((entry, other) => entry.atMs - other.atMs)
        .map(({ serial }) => serial),
    /** Returns the signed CRL in base64 for other replicas, or null if it is empty or this replica cannot sign it. */
    list: (): string | null => (saved.signedBy === null || saved.revoked.length === 0 ? null : saved.crl),
    /**
     * Merges the CRL of another replica. A list that no trusted CA signed is ignored. The function never throws,
     * because the next sync retries a failed write.
     */
    mergeList: async (list: string): Promise<void> => {
      if (mergedLists.has(list)) return;
      if (mergedLists.size >= MAX_MERGED_LISTS) mergedLists.clear();
      mergedLists.add(list);
      const entries = await parseRevocationList(Buffer.from(list, 'base64'), deps.trust.pem).catch(() => []);
      await addEntries(entries).catch((error: unknown) =>
        logger.warn({ err: error }, 'failed to write the certificate revocation list'),
      );
    },
    /** Rewrites the CRL file if it is missing or out of date. */
    repairFile: syncFile,
    /** Merges the revocations in etcd into the list, and writes back those that etcd is missing. */
    follow: async (signal: AbortSignal): Promise<void> => {
      // Update the file first, because it must be correct even while etcd does not respond.
      await syncFile();
      const stored = await store.list({ serializable: true, signal });
      await addEntries(stored);
      const serials = new Set(stored.map(({ serial }) => serial));
      const missingFromStore = listUnexpired().filter(({ serial }) => !serials.has(serial));
      if (missingFromStore.length > 0 && ca().keyPem !== null) await store.add(missingFromStore, { signal });
    },
  };
};

/**
 * Selects the certificate of the public listener: one from the cluster CA, one that the operator provides, or none for
 * plain HTTP.
 */
import { readFileSync } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { leafFiles } from '@quorate/pki/leaf-files';
import type { KeyAndCert } from '@quorate/pki/types';
import type { ServiceContext } from '../../platform/context';
import { createTlsFileWatcher } from './tls-file-watcher';

/** The TLS configuration of the public listener. */
export type PublicTls = {
  /** Returns the current certificate and key. It is null if the listener uses plain HTTP. */
  readonly certificate: (() => KeyAndCert) | null;
  /** Returns the operator-provided certificates, which Quorate does not renew. */
  readonly certificates: () => readonly {
    readonly file: string;
    readonly notAfter: Date;
    readonly isRenewed: boolean;
  }[];
  /** Returns why the operator's files cannot be used, or null if they are valid or not configured. */
  readonly problem: () => string | null;
  /** Watches the operator's files and calls `onChange` after each new pair, until the signal is aborted. */
  readonly follow: (signal: AbortSignal, onChange: () => void) => void;
};

/**
 * Loads the TLS configuration of the public listener. Invalid files do not prevent startup. The listener then uses the
 * certificate from the cluster CA, and a health check reports the problem.
 */
export const loadPublicTls = async (
  { config, logger }: Pick<ServiceContext, 'config' | 'logger'>,
  pkiDir: string,
): Promise<PublicTls> => {
  const { tls, cert_file: certFile, key_file: keyFile } = config.listeners.public;
  const withoutOperatorFiles = { certificates: () => [], problem: () => null, follow: () => undefined };
  if (tls === 'off') return { ...withoutOperatorFiles, certificate: null };
  if (tls === 'auto' || certFile === undefined || keyFile === undefined)
    return { ...withoutOperatorFiles, certificate: () => readServerCertificate(pkiDir) };
  const watcher = createTlsFileWatcher({
    files: { certFile, keyFile },
    logger: logger.child({ component: 'tls-files' }),
    clock: systemClock,
  });
  await watcher.reload();
  return {
    certificate: () => watcher.pair() ?? readServerCertificate(pkiDir),
    certificates: () => {
      const pair = watcher.pair();
      return pair === null ? [] : [{ file: certFile, notAfter: pair.notAfter, isRenewed: false }];
    },
    problem: watcher.problem,
    follow: (signal, onChange) => void watcher.follow(signal, onChange),
  };
};

/**
 * Reads this replica's server certificate, which the cluster CA issued, and its key.
 *
 * @throws AppError `CERT_INVALID` if the files cannot be read.
 */
export const readServerCertificate = (pkiDir: string): KeyAndCert => {
  const { server } = leafFiles(pkiDir);
  try {
    return { certPem: readFileSync(server.certFile, 'utf8'), keyPem: readFileSync(server.keyFile, 'utf8') };
  } catch (error) {
    throw new AppError('CERT_INVALID', { message: `cannot read ${server.certFile}`, cause: error });
  }
};

/** What the public listener shows to browsers: a certificate of the cluster CA, the operator's own, or nothing. */
import { readFileSync } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { KeyAndCert } from '@quorate/pki/api';
import { leafFiles } from '@quorate/pki/leaf-files';
import type { Here } from '../../../platform/context';
import { createTlsFiles } from './follow-tls-files';

export type PublicTls = {
  /** Null: plain HTTP. */
  readonly certificate: (() => KeyAndCert) | null;
  /** Those that Quorate does not renew. */
  readonly certificates: () => readonly {
    readonly file: string;
    readonly notAfter: Date;
    readonly isRenewed: boolean;
  }[];
  /** Why the operator's files cannot be used; null when they can, or there are none. */
  readonly problem: () => string | null;
  /** Follows the files; `onChange` after each new pair. Ends with the signal. */
  readonly follow: (signal: AbortSignal, onChange: () => void) => void;
};

/**
 * Files that cannot be used do not keep a voter from starting: the certificate of the cluster CA stands in for them, and a condition says so.
 */
export const openPublicTls = async (
  { config, logger }: Pick<Here, 'config' | 'logger'>,
  pkiDir: string,
): Promise<PublicTls> => {
  const { tls, cert_file: certFile, key_file: keyFile } = config.listeners.public;
  const own = { certificates: () => [], problem: () => null, follow: () => undefined };
  if (tls === 'off') return { ...own, certificate: null };
  if (tls === 'auto' || certFile === undefined || keyFile === undefined)
    return { ...own, certificate: () => readServerCertificate(pkiDir) };
  const files = createTlsFiles({
    files: { certFile, keyFile },
    logger: logger.child({ component: 'tls-files' }),
    clock: systemClock,
  });
  await files.look();
  return {
    certificate: () => files.pair() ?? readServerCertificate(pkiDir),
    certificates: () => {
      const pair = files.pair();
      return pair === null ? [] : [{ file: certFile, notAfter: pair.notAfter, isRenewed: false }];
    },
    problem: files.problem,
    follow: (signal, onChange) => void files.follow(signal, onChange),
  };
};

/** The certificate of the cluster CA. Throws CERT_INVALID. */
export const readServerCertificate = (pkiDir: string): KeyAndCert => {
  const { server } = leafFiles(pkiDir);
  try {
    return { certPem: readFileSync(server.certFile, 'utf8'), keyPem: readFileSync(server.keyFile, 'utf8') };
  } catch (error) {
    throw new AppError('CERT_INVALID', { message: `cannot read ${server.certFile}`, cause: error });
  }
};

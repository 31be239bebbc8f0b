/** The operator's own certificate and key for the public listener: read, and looked at before they are used. Nothing of the key leaves but to TLS. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';

export type TlsFiles = { readonly certFile: string; readonly keyFile: string };
export type TlsPair = { readonly certPem: string; readonly keyPem: string; readonly notAfter: Date };

/** Throws CERT_INVALID with the file and what is wrong with it; an expired certificate is none of that: somebody may still want it served. */
export const readTlsFiles = async ({ certFile, keyFile }: TlsFiles): Promise<TlsPair> => {
  const certPem = await readPem(certFile);
  const keyPem = await readPem(keyFile);
  const leaf = attempt(`${certFile} does not contain a PEM certificate`, () => new X509Certificate(certPem));
  const key = attempt(`${keyFile} does not contain an unencrypted PEM private key`, () => createPrivateKey(keyPem));
  if (!leaf.checkPrivateKey(key)) throw broken(`${keyFile} does not match the first certificate in ${certFile}`);
  attempt(`${certFile} and ${keyFile} cannot be used for TLS`, () =>
    createSecureContext({ cert: certPem, key: keyPem, ca: [] }),
  );
  return { certPem, keyPem, notAfter: new Date(leaf.validTo) };
};

const readPem = (file: string): Promise<string> =>
  readFile(file, 'utf8').catch((cause: NodeJS.ErrnoException) => {
    throw broken(`cannot read ${file} (${cause.code ?? cause.message})`, cause);
  });

const attempt = <T>(message: string, run: () => T): T => {
  try {
    return run();
  } catch (cause) {
    throw broken(message, cause);
  }
};

const broken = (message: string, cause?: unknown): AppError =>
  new AppError('CERT_INVALID', {
    message,
    cause,
    hint: 'Correct listeners.public.cert_file and listeners.public.key_file.',
  });

/** Turns TLS certificate verification errors of outgoing connections into messages that tell the user what to fix. */
import { formatTime } from '@quorate/core/text/format';

/** OpenSSL's verification errors for a chain that does not end at a trusted CA. */
const UNTRUSTED_CODES = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_UNTRUSTED',
]);
/** The texts of the same errors. Nodemailer replaces the code with its own and keeps only the text. */
const UNTRUSTED_TEXT =
  /^(self[- ]signed certificate( in certificate chain)?|unable to get (local )?issuer certificate|unable to verify the first certificate)/;
const MAX_CAUSES = 8;

/**
 * Explains why the TLS certificate of a server was rejected, and what to change.
 *
 * @param error - Any error. Its causes are searched too.
 * @param caFile - The configuration key that names a CA file for this server, if there is one, and whether it is set.
 * @returns A clause such as `its TLS certificate has expired …`, or null if the error is not about a certificate.
 */
export const describeCertificateFailure = (
  error: unknown,
  caFile?: { readonly key: string; readonly isSet: boolean },
): string | null => {
  let current = error;
  for (let depth = 0; current instanceof Error && depth < MAX_CAUSES; depth += 1, current = current.cause) {
    const code = 'code' in current ? String(current.code) : '';
    if (UNTRUSTED_CODES.has(code) || UNTRUSTED_TEXT.test(current.message))
      return `its TLS certificate is not signed by a trusted CA; ${formatTrustAdvice(caFile)}`;
    if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
      const state = code === 'CERT_HAS_EXPIRED' ? 'has expired' : 'is not valid yet';
      return `its TLS certificate ${state} according to the clock of this host (${formatTime(Date.now())})`;
    }
    if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
      return `its TLS certificate does not match the host name (${current.message.slice(0, 300)})`;
  }
  return null;
};

const formatTrustAdvice = (caFile: { readonly key: string; readonly isSet: boolean } | undefined): string => {
  if (caFile?.isSet) return `add the CA certificate to the file set in ${caFile.key}`;
  const variable = 'NODE_EXTRA_CA_CERTS in the environment of quorated';
  return `set ${caFile === undefined ? variable : `${caFile.key} or ${variable}`} to a PEM file with the CA certificate`;
};

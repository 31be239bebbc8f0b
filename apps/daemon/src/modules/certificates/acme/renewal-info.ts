// Asks the CA when to renew the certificate (ACME Renewal Information, RFC 9773). Debian's certbot cannot do that.

import { X509Certificate } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import type { AcmeSettings } from '@quorate/core/api/acme';
import { withTimeout } from '@quorate/kit/abort';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { sendThroughProxy } from '@quorate/kit/proxy-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { parseRetryAfter } from '@quorate/kit/retry-after';
import { loadAsn1 } from '@quorate/pki/asn1';
import * as z from 'zod';

type Query = { readonly settings: Pick<AcmeSettings, 'directoryUrl' | 'directoryCa'>; readonly certPem: string };
/** `renewAtMs` is in Unix milliseconds. `retryAfterMs` is the time that the CA requests until the next query. */
type RenewalInfo = { readonly renewAtMs: number; readonly retryAfterMs?: number };

/** Resolves to null if the CA offers no renewal information. Throws if a response is missing or invalid. */
export type ReadRenewalInfo = (query: Query, pass: ExternalPass) => Promise<RenewalInfo | null>;

const TIMEOUT_MS = 15_000;
const MAX_RESPONSE_BYTES = 65_536;

const DirectorySchema = z.object({ renewalInfo: z.url({ protocol: /^https$/ }).optional() });
const TimeSchema = z.string().transform(Date.parse).pipe(z.number());
const InfoSchema = z.object({
  suggestedWindow: z.object({ start: TimeSchema, end: TimeSchema }).refine(({ start, end }) => start < end),
});

export const createRenewalInfoReader =
  (proxySettings: ProxySettings): ReadRenewalInfo =>
  async ({ settings: { directoryUrl, directoryCa }, certPem }, pass) => {
    const signal = withTimeout(pass, TIMEOUT_MS);
    const options = { signal, ...(directoryCa && { ca: [...rootCertificates, directoryCa] }) };
    const get = async (url: URL) => {
      // ACME requires a user agent (RFC 8555, 6.1).
      const headers = { 'user-agent': 'quorate' };
      const response = await sendThroughProxy(proxySettings.proxyFor(url), { url, headers, options });
      let text = '';
      for await (const chunk of response.setEncoding('utf8')) {
        text += chunk;
        if (text.length > MAX_RESPONSE_BYTES) throw new Error(`the response of ${url.host} is too large`);
      }
      if (response.statusCode !== 200) throw new Error(`${url.host} responded with status ${response.statusCode}`);
      return { body: JSON.parse(text) as unknown, headers: response.headers };
    };
    const { renewalInfo } = DirectorySchema.parse((await get(new URL(directoryUrl))).body);
    if (renewalInfo === undefined) return null;
    const certificate = new X509Certificate(certPem);
    const { body, headers } = await get(new URL(`${renewalInfo.replace(/\/$/, '')}/${await toId(certificate)}`));
    const { start, end } = InfoSchema.parse(body).suggestedWindow;
    // The time must be random, but the same on every replica and for every query.
    const share = Number.parseInt(certificate.fingerprint256.slice(0, 5).replace(':', ''), 16) / 2 ** 16;
    return { renewAtMs: Math.round(start + share * (end - start)), ...parseRetryAfter(headers) };
  };

/** Joins the issuer's key identifier and the DER bytes of the serial number (RFC 9773, 4.1). */
const toId = async ({ raw }: X509Certificate): Promise<string> => {
  const asn1 = await loadAsn1();
  const { extensions, serialNumber } = asn1.AsnConvert.parse(raw, asn1.Certificate).tbsCertificate;
  const extension = extensions?.find(({ extnID }) => extnID === asn1.id_ce_authorityKeyIdentifier);
  const keyId = extension && asn1.AsnConvert.parse(extension.extnValue, asn1.AuthorityKeyIdentifier).keyIdentifier;
  if (keyId === undefined) throw new Error("the certificate does not name its issuer's key");
  return [keyId.buffer, serialNumber].map((bytes) => Buffer.from(bytes).toString('base64url')).join('.');
};

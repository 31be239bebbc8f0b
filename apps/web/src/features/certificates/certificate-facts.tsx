// Small components that each show one property of a certificate on the Certificates page.

import type { Certificate } from '@quorate/core/api/certificates';
import { TimeText } from '../../components/time-text';
import { CopyButton } from '../../ui/copy-button';
import { StatusLabel } from '../../ui/status-label';
import { formatRemainingTime, getExpiryTone } from './describe-expiry';

/** Shows the time until a certificate expires, and the expiration date. */
export const Countdown = ({ certificate, nowMs }: { readonly certificate: Certificate; readonly nowMs: number }) => {
  const remainingMs = Date.parse(certificate.notAfter) - nowMs;
  return (
    <span className="flex flex-wrap items-center gap-x-2">
      <StatusLabel tone={getExpiryTone(certificate, remainingMs)}>{formatRemainingTime(remainingMs)}</StatusLabel>
      <span className="text-xs text-faint">
        <TimeText at={certificate.notAfter} />
      </span>
    </span>
  );
};

/**
 * Shows the start of a certificate's fingerprint, with a button that copies the full value. `certificateName` is used
 * in the button's label.
 */
export const FingerprintText = ({
  certificate,
  certificateName,
}: {
  readonly certificate: Certificate;
  readonly certificateName: string;
}) => (
  <span className="-my-1 inline-flex items-center gap-1 align-middle whitespace-nowrap">
    <span className="font-mono text-xs" title={certificate.fingerprint}>
      {certificate.fingerprint.replace('sha256:', '').slice(0, 12)}…
    </span>
    <CopyButton text={certificate.fingerprint} description={`fingerprint of ${certificateName}`} />
  </span>
);

/** Lists the host names and IP addresses for which a certificate is valid. */
export const Hosts = ({ hosts }: { readonly hosts: readonly string[] }) =>
  hosts.length === 0 ? (
    <span className="text-faint">None</span>
  ) : (
    <span className="flex flex-wrap gap-x-3 font-mono text-xs">
      {hosts.map((host) => (
        <span key={host} className="wrap-anywhere">
          {host}
        </span>
      ))}
    </span>
  );

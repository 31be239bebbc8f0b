import type { Certificate } from '@quorate/core/api/certificates';
import { TimeText } from '../../components/time-text';
import { CopyButton } from '../../ui/copy-button';
import { ToneMark } from '../../ui/tone-mark';
import { countDown, expiryTone } from './plan-expiry';

/** How long it still lives. */
export const Countdown = ({ certificate, nowMs }: { readonly certificate: Certificate; readonly nowMs: number }) => {
  const leftMs = Date.parse(certificate.notAfter) - nowMs;
  return (
    <span className="flex flex-col">
      <ToneMark tone={expiryTone(certificate, leftMs)}>{countDown(leftMs)}</ToneMark>
      <span className="text-xs text-faint">
        <TimeText at={certificate.notAfter} />
      </span>
    </span>
  );
};

/** Its beginning, to compare at a glance, and the whole to copy. */
export const FingerprintText = ({
  certificate,
  what,
}: {
  readonly certificate: Certificate;
  readonly what: string;
}) => (
  <span className="inline-flex items-center gap-1 whitespace-nowrap">
    <span className="font-mono text-xs" title={certificate.fingerprint}>
      {certificate.fingerprint.replace('sha256:', '').slice(0, 12)}…
    </span>
    <CopyButton text={certificate.fingerprint} what={`fingerprint of ${what}`} />
  </span>
);

/** Names and addresses it is good for. */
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

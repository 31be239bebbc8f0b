'use client';

import { renewsAtMs } from '@quorate/core/cluster/certificate-lifetime';
import { compareNatural } from '@quorate/core/text/natural-order';
import { formatDate } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { useElementSize } from '../../lib/use-element-size';
import { CERTIFICATE_USAGES, formatRemainingTime, getExpiryTone, type ReplicaCertificate } from './describe-expiry';

const DAY_MS = 86_400_000;
const ROW_HEIGHT = 34;
const AXIS_HEIGHT = 22;
const DOT_RADIUS = 5;
const FILL_CLASSES = {
  ok: 'fill-ok',
  warning: 'fill-warning',
  critical: 'fill-critical',
  info: 'fill-info',
  neutral: 'fill-faint',
} as const;

type ExpiryAxisProps = { readonly certificates: readonly ReplicaCertificate[]; readonly nowMs: number };

/**
 * Draws the certificates' expiration dates on a timeline, with one row per replica. The drawing is hidden from screen
 * readers, because the table below it has the same information.
 */
export const ExpiryAxis = ({ certificates, nowMs }: ExpiryAxisProps) => {
  const zone = usePreference(timeZonePreference);
  const [ref, size] = useElementSize();
  const width = size?.width ?? 0;
  const names = [...new Set(certificates.map(({ replica }) => replica))].sort(compareNatural);
  const lastMs = Math.max(nowMs + 60 * DAY_MS, ...certificates.map(({ notAfter }) => Date.parse(notAfter)));
  const firstMs = Math.min(nowMs, ...certificates.map(({ notAfter }) => Date.parse(notAfter)));
  const toMs = lastMs + (lastMs - firstMs) * 0.06;
  const x = (ms: number): number => ((ms - firstMs) / (toMs - firstMs)) * width;
  const height = names.length * ROW_HEIGHT + AXIS_HEIGHT;
  return (
    <div ref={ref} aria-hidden="true" className="min-w-0 overflow-hidden">
      {width > 0 && (
        <svg width={width} height={height} className="block">
          <title>Certificate expiration dates</title>
          {monthsBetween(firstMs, toMs, Math.floor(width / 90)).map((monthMs) => (
            <g key={monthMs}>
              <line x1={x(monthMs)} x2={x(monthMs)} y1={0} y2={height - AXIS_HEIGHT} className="stroke-line" />
              <text
                x={x(monthMs)}
                y={height - 6}
                textAnchor={x(monthMs) < 40 ? 'start' : x(monthMs) > width - 40 ? 'end' : 'middle'}
                className="fill-faint text-[11px] tabular-nums"
              >
                {formatDate(monthMs, 'utc').slice(0, 7)}
              </text>
            </g>
          ))}
          {names.map((name, index) => (
            <g key={name} transform={`translate(0 ${index * ROW_HEIGHT})`}>
              <text x={8} y={12} className="fill-ink text-xs font-medium">
                {name}
              </text>
              <line x1={x(nowMs)} x2={width} y1={ROW_HEIGHT - 10} y2={ROW_HEIGHT - 10} className="stroke-line" />
              {certificates
                .filter(({ replica }) => replica === name)
                .map((certificate) => {
                  const endMs = Date.parse(certificate.notAfter);
                  return (
                    <g key={certificate.fingerprint + certificate.use}>
                      {certificate.isRenewed && certificate.use !== 'acme' && (
                        <line
                          x1={x(Math.max(nowMs, renewsAtMs({ from: certificate.notBefore, to: certificate.notAfter })))}
                          x2={x(endMs)}
                          y1={ROW_HEIGHT - 10}
                          y2={ROW_HEIGHT - 10}
                          strokeWidth={3}
                          className="stroke-accent-line"
                        />
                      )}
                      <circle
                        cx={x(endMs)}
                        cy={ROW_HEIGHT - 10}
                        r={DOT_RADIUS}
                        className={`stroke-surface ${FILL_CLASSES[getExpiryTone(certificate, endMs - nowMs)]}`}
                      >
                        <title>{`${name}, ${CERTIFICATE_USAGES[certificate.use].name}: ${formatDate(endMs, zone)}, ${formatRemainingTime(endMs - nowMs)}`}</title>
                      </circle>
                    </g>
                  );
                })}
            </g>
          ))}
          <line
            x1={Math.max(1, x(nowMs))}
            x2={Math.max(1, x(nowMs))}
            y1={14}
            y2={height - AXIS_HEIGHT}
            strokeWidth={2}
            className="stroke-accent"
          />
        </svg>
      )}
    </div>
  );
};

/** Returns the start of each month in the range, in Unix milliseconds, thinned out to at most `maxCount` values. */
const monthsBetween = (fromMs: number, toMs: number, maxCount: number): readonly number[] => {
  const from = new Date(fromMs);
  const months: number[] = [];
  for (let month = from.getUTCMonth() + 1; ; month += 1) {
    const monthMs = Date.UTC(from.getUTCFullYear(), month, 1);
    if (monthMs > toMs) break;
    months.push(monthMs);
  }
  const step = Math.max(1, Math.ceil(months.length / Math.max(1, maxCount)));
  return months.filter((_, index) => index % step === 0);
};

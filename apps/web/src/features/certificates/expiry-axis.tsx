'use client';

import { renewsAtMs } from '@quorate/core/cluster/certificate-life';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { formatDate } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { useElementSize } from '../../lib/use-element-size';
import { countDown, expiryTone, type OwnedCertificate, useWords } from './plan-expiry';

const DAY_MS = 86_400_000;
const LANE = 34;
const AXIS = 22;
const DOT = 5;
const fills = {
  ok: 'fill-ok',
  warning: 'fill-warning',
  critical: 'fill-critical',
  info: 'fill-info',
  neutral: 'fill-faint',
} as const;

type ExpiryAxisProps = { readonly certificates: readonly OwnedCertificate[]; readonly nowMs: number };

/** When each certificate ends, one line per replica. The table beneath says the same in words. */
export const ExpiryAxis = ({ certificates, nowMs }: ExpiryAxisProps) => {
  const zone = usePreference(timeZonePreference);
  const [ref, size] = useElementSize();
  const width = size?.width ?? 0;
  const names = [...new Set(certificates.map(({ replica }) => replica))].sort(inNaturalOrder);
  const lastMs = Math.max(nowMs + 60 * DAY_MS, ...certificates.map(({ notAfter }) => Date.parse(notAfter)));
  const firstMs = Math.min(nowMs, ...certificates.map(({ notAfter }) => Date.parse(notAfter)));
  const toMs = lastMs + (lastMs - firstMs) * 0.06;
  const x = (ms: number): number => ((ms - firstMs) / (toMs - firstMs)) * width;
  const height = names.length * LANE + AXIS;
  return (
    <div ref={ref} aria-hidden="true" className="min-w-0 overflow-hidden">
      {width > 0 && (
        <svg width={width} height={height} className="block">
          <title>Certificate expiration dates</title>
          {monthsBetween(firstMs, toMs, Math.floor(width / 90)).map((at) => (
            <g key={at}>
              <line x1={x(at)} x2={x(at)} y1={0} y2={height - AXIS} className="stroke-line" />
              <text
                x={x(at)}
                y={height - 6}
                textAnchor={x(at) < 40 ? 'start' : x(at) > width - 40 ? 'end' : 'middle'}
                className="fill-faint text-[11px] tabular-nums"
              >
                {formatDate(at, 'utc').slice(0, 7)}
              </text>
            </g>
          ))}
          {names.map((name, index) => (
            <g key={name} transform={`translate(0 ${index * LANE})`}>
              <text x={2} y={12} className="fill-ink text-xs font-medium">
                {name}
              </text>
              <line x1={x(nowMs)} x2={width} y1={LANE - 10} y2={LANE - 10} className="stroke-line" />
              {certificates
                .filter(({ replica }) => replica === name)
                .map((certificate) => {
                  const endMs = Date.parse(certificate.notAfter);
                  return (
                    <g key={certificate.fingerprint + certificate.use}>
                      {certificate.isRenewed && (
                        <line
                          x1={x(Math.max(nowMs, renewsAtMs({ from: certificate.notBefore, to: certificate.notAfter })))}
                          x2={x(endMs)}
                          y1={LANE - 10}
                          y2={LANE - 10}
                          strokeWidth={3}
                          className="stroke-accent-line"
                        />
                      )}
                      <circle
                        cx={x(endMs)}
                        cy={LANE - 10}
                        r={DOT}
                        className={`stroke-surface ${fills[expiryTone(certificate, endMs - nowMs)]}`}
                      >
                        <title>{`${name}, ${useWords[certificate.use].name}: ${formatDate(endMs, zone)}, ${countDown(endMs - nowMs)}`}</title>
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
            y2={height - AXIS}
            strokeWidth={2}
            className="stroke-accent"
          />
        </svg>
      )}
    </div>
  );
};

/** First days of months, thinned out to about `most`. */
const monthsBetween = (fromMs: number, toMs: number, most: number): readonly number[] => {
  const from = new Date(fromMs);
  const months: number[] = [];
  for (let month = from.getUTCMonth() + 1; ; month += 1) {
    const at = Date.UTC(from.getUTCFullYear(), month, 1);
    if (at > toMs) break;
    months.push(at);
  }
  const step = Math.max(1, Math.ceil(months.length / Math.max(1, most)));
  return months.filter((_, index) => index % step === 0);
};

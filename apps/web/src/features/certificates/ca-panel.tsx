import type { Certificate } from '@quorate/core/api/certificates';
import { TimeText } from '../../components/time-text';
import { capitalize, formatList } from '../../lib/format';
import { CopyBlock } from '../../ui/copy-block';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { formatRemainingTime, getExpiryAdvice, getExpiryTone } from './describe-expiry';

type CaPanelProps = {
  readonly cas: readonly { readonly ca: Certificate; readonly heldBy: readonly string[] }[];
  /** The fingerprint of the CA according to the cluster status. */
  readonly fingerprint: string;
  /** Whether a CA rotation is in progress, in which case two CAs are expected. */
  readonly isRotating: boolean;
  readonly nowMs: number;
};

/** Shows the cluster CA, which the replicas trust and clients pin, and warns if the replicas have different CAs. */
export const CaPanel = ({ cas, fingerprint, isRotating, nowMs }: CaPanelProps) => (
  <Panel title="Cluster CA">
    <div className="flex flex-col gap-4">
      {cas.length > 1 && !isRotating && (
        <Notice tone="critical" title="The hosts have different cluster CAs">
          <p>
            Hosts with different CAs do not trust each other. Copy ca/cluster-ca.crt and its private key from a voter
            with the correct CA to the affected hosts, then restart quorated on them.
          </p>
        </Notice>
      )}
      {cas.length === 0 && <p className="text-soft">No host has reported the cluster CA.</p>}
      {cas.map(({ ca, heldBy }) => {
        const remainingMs = Date.parse(ca.notAfter) - nowMs;
        return (
          <div key={ca.fingerprint} className="grid grid-cols-1 gap-4 xl:grid-cols-[minmax(0,1fr)_minmax(0,1.4fr)]">
            <div className="flex flex-col gap-3">
              <p className="flex flex-wrap items-baseline gap-x-3">
                <span className="text-lg font-semibold tracking-tight tabular-nums">
                  {remainingMs > 0
                    ? `Expires in ${formatRemainingTime(remainingMs)}`
                    : capitalize(formatRemainingTime(remainingMs))}
                </span>
                <StatusLabel tone={getExpiryTone(ca, remainingMs)} pill>
                  {remainingMs <= 0 ? 'Expired' : getExpiryTone(ca, remainingMs) === 'ok' ? 'Valid' : 'Expiring soon'}
                </StatusLabel>
              </p>
              {getExpiryTone(ca, remainingMs) !== 'ok' && (
                <p className="max-w-prose text-soft">{getExpiryAdvice(ca, remainingMs)}</p>
              )}
            </div>
            <div className="flex min-w-0 flex-col gap-3">
              <CopyBlock
                label="CA fingerprint"
                hint={
                  ca.fingerprint === fingerprint
                    ? 'pinned by joining hosts and API clients'
                    : "does not match this cluster's CA"
                }
                text={ca.fingerprint}
              />
              <dl className="grid grid-cols-2 gap-3 sm:gap-x-6 md:grid-cols-3">
                <Fact name="Subject">
                  <span className="wrap-anywhere">{ca.subject}</span>
                </Fact>
                <Fact name="Valid from">
                  <TimeText at={ca.notBefore} />
                </Fact>
                <Fact name="Expires">
                  <TimeText at={ca.notAfter} />
                </Fact>
                <Fact name="Hosts" wide>
                  {formatList(heldBy)}
                </Fact>
              </dl>
            </div>
          </div>
        );
      })}
    </div>
  </Panel>
);

import type { Certificate } from '@quorate/core/api/certificates';
import { TimeText } from '../../components/time-text';
import { capitalise, formatList } from '../../lib/format';
import { CopyBlock } from '../../ui/copy-block';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { countDown, endWords, expiryTone } from './plan-expiry';

type CaPanelProps = {
  readonly cas: readonly { readonly ca: Certificate; readonly heldBy: readonly string[] }[];
  /** As the cluster knows it. */
  readonly fingerprint: string;
  /** One CA replaces the other right now: two are as it should be. */
  readonly isReplaced: boolean;
  readonly nowMs: number;
};

/** The root of all trust between replicas, and the pin of clients. */
export const CaPanel = ({ cas, fingerprint, isReplaced, nowMs }: CaPanelProps) => (
  <Panel title="Cluster CA">
    <div className="flex flex-col gap-4">
      {cas.length > 1 && !isReplaced && (
        <Notice tone="critical" title="The replicas have different cluster CAs">
          <p>
            Replicas with different CAs do not trust each other. Copy ca/cluster-ca.crt and its private key from a voter
            with the correct CA to the affected replicas, then restart them.
          </p>
        </Notice>
      )}
      {cas.length === 0 && <p className="text-soft">No replica has reported the cluster CA.</p>}
      {cas.map(({ ca, heldBy }) => {
        const leftMs = Date.parse(ca.notAfter) - nowMs;
        return (
          <div key={ca.fingerprint} className="grid grid-cols-1 gap-4 xl:grid-cols-[minmax(0,1fr)_minmax(0,1.4fr)]">
            <div className="flex flex-col gap-3">
              <p className="flex flex-wrap items-baseline gap-x-3">
                <span className="text-2xl font-semibold tracking-tight tabular-nums">
                  {leftMs > 0 ? `Expires in ${countDown(leftMs)}` : capitalise(countDown(leftMs))}
                </span>
                <ToneMark tone={expiryTone(ca, leftMs)} pill>
                  {leftMs <= 0 ? 'Expired' : expiryTone(ca, leftMs) === 'ok' ? 'Valid' : 'Expiring soon'}
                </ToneMark>
              </p>
              <p className="max-w-prose text-soft">{endWords(ca, leftMs)}</p>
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
              <dl className="grid grid-cols-2 gap-x-6 gap-y-3 md:grid-cols-3">
                <Fact name="Subject">
                  <span className="wrap-anywhere">{ca.subject}</span>
                </Fact>
                <Fact name="Valid from">
                  <TimeText at={ca.notBefore} />
                </Fact>
                <Fact name="Expires">
                  <TimeText at={ca.notAfter} />
                </Fact>
                <Fact name="Replicas" wide>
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

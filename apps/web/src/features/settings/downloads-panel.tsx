import { Download } from 'lucide-react';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { useServingUrl } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { useQueryParams } from '../../lib/use-query-params';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { Panel } from '../../ui/panel';
import { buildLoginCommand } from './login-command';

/** Offers the CLI and the client library of the serving replica, with the commands that install and connect them. */
export const DownloadsPanel = () => {
  const { status } = usePageContext();
  const session = useSessionState();
  const user = session.phase === 'signed-in' ? (session.user?.userName ?? null) : null;
  const servingUrl = useServingUrl();
  const [query, updateQuery] = useQueryParams();
  const hasOwnCertificate = query.get('trust') === 'system';
  const login = buildLoginCommand({
    publicUrls: (status.replicas ?? status.members).map(({ publicUrl }) => publicUrl),
    servingUrl,
    caFingerprint: hasOwnCertificate ? null : status.caFingerprint,
    user,
  });
  return (
    <Panel title="Downloads" note={<Help topic="the clients" to="guides/api-and-automation" />}>
      <div className="flex flex-col gap-3">
        <div className="flex flex-wrap gap-2">
          <DownloadLink name="quorate" label="CLI" />
          <DownloadLink name="quorate-client.tgz" label="TypeScript client" />
        </div>
        <CopyBlock
          label="Install the CLI"
          hint="requires Node.js 26 or newer"
          text="sudo install ~/Downloads/quorate /usr/local/bin/"
        />
        <CopyBlock
          label="Sign in"
          hint={user === null ? 'FILE contains your API token' : 'without a password, use --token-file FILE'}
          text={login}
        />
        {servingUrl.startsWith('https:') && (
          <Checkbox
            checked={hasOwnCertificate}
            onChange={(isChecked) => updateQuery({ trust: isChecked ? 'system' : null })}
          >
            This address has a certificate from a public CA, and not from the cluster CA
          </Checkbox>
        )}
        <CopyBlock label="Install the TypeScript client" text="npm install ./quorate-client.tgz" />
      </div>
    </Panel>
  );
};

const DownloadLink = ({ name, label }: { readonly name: string; readonly label: string }) => (
  <a
    href={`${useServingUrl()}/downloads/${name}`}
    download={name}
    className="inline-flex h-8 items-center gap-1.5 rounded-md border border-line px-3 font-medium shadow-panel hover:bg-raised"
  >
    <Download aria-hidden className="size-4" />
    Download {label}
  </a>
);

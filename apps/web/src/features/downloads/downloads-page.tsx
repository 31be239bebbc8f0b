'use client';

import { Download } from 'lucide-react';
import { DocumentLink } from '../../components/document-link';
import { usePageContext } from '../../components/page-context';
import { useServingUrl } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { useQueryParams } from '../../lib/use-query-params';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { Panel } from '../../ui/panel';
import { buildLoginCommand } from './login-command';

/** Offers the CLI and the client library of the serving replica, with the commands that install and connect them. */
export const DownloadsPage = () => (
  <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-2">
    <CliPanel />
    <Panel title="Client library" actions={<DownloadLink name="quorate-client.tgz" />}>
      <div className="flex flex-col gap-3">
        <p className="text-soft">
          A typed API client for TypeScript and JavaScript. It fails over between replicas and has no dependencies.
        </p>
        <CopyBlock label="Add it to your project" text="npm install ./quorate-client.tgz" />
        <DocumentLink to="guides/api-and-automation#use-the-typescript-client">Use the TypeScript client</DocumentLink>
      </div>
    </Panel>
  </div>
);

const CliPanel = () => {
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
    <Panel title="Command-line client" actions={<DownloadLink name="quorate" />}>
      <div className="flex flex-col gap-3">
        <p className="text-soft">The CLI is a single file. It requires Node.js 20.19 or newer.</p>
        <CopyBlock label="Install it" hint="Linux and macOS" text="sudo install ~/Downloads/quorate /usr/local/bin/" />
        <CopyBlock
          label="Sign in"
          hint={user === null ? 'FILE contains your API token' : 'asks for your password'}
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
        {user !== null && (
          <p className="text-xs text-faint">
            If you sign in with single sign-on or a passkey, create an API token, save it in a file, and replace{' '}
            <code className="font-mono whitespace-nowrap">--user</code> with{' '}
            <code className="font-mono whitespace-nowrap">--token-file FILE</code>.
          </p>
        )}
      </div>
    </Panel>
  );
};

const DownloadLink = ({ name }: { readonly name: string }) => (
  <a
    href={`${useServingUrl()}/downloads/${name}`}
    download={name}
    className="inline-flex h-8 items-center gap-1.5 rounded-md bg-accent px-3 font-medium text-on-accent hover:bg-accent-strong"
  >
    <Download aria-hidden className="size-4" />
    Download {name}
  </a>
);

import { useCallback, useEffect, useState } from 'react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import type { ApiFailure } from '../../lib/api-failure';
import { takeFragment } from '../../lib/session/url-fragment';
import { type Segment, Segmented } from '../../ui/segmented';
import { GateScreen } from './gate-screen';
import { SetupForm } from './setup-form';
import { SetupJoinForm } from './setup-join-form';
import { type SetupOperation, SetupProgress } from './setup-progress';
import { SetupRecoverForm } from './setup-recover-form';

const CHOICES = [
  { value: 'create', label: 'Create a cluster' },
  { value: 'join', label: 'Join a cluster' },
  { value: 'recover', label: 'Recover a site' },
] as const satisfies readonly Segment<string>[];
type Choice = (typeof CHOICES)[number]['value'];

const DESCRIPTIONS: Readonly<Record<Choice, string>> = {
  create: 'Create the first administrator account for this cluster.',
  join: 'Add this host to an existing cluster.',
  recover: 'Restore a lost cluster from its bucket and recovery kit.',
};

/** The first screen of a new host. It offers to create a cluster, to join one, or to recover a site. */
export const SetupPage = () => {
  const [choice, setChoice] = useState<Choice>('create');
  const [secret, setSecret] = useState('');
  const [operation, setOperation] = useState<SetupOperation | null>(null);
  const [failure, setFailure] = useState<ApiFailure | null>(null);
  // A setup link has the secret in the URL fragment, which the browser never sends to a server.
  useEffect(() => {
    const linked = takeFragment('setup');
    if (linked) setSecret(linked);
  }, []);
  const handleFailure = useCallback((next: ApiFailure | null): void => {
    setOperation(null);
    setFailure(next);
  }, []);
  const choose = (next: Choice): void => {
    setChoice(next);
    setFailure(null);
  };
  const secretProps = { secret, onSecret: setSecret };
  const formProps = { ...secretProps, onStarted: setOperation, onFailure: handleFailure };
  return (
    <GateScreen title="Set up Quorate" description={DESCRIPTIONS[choice]} footnote={operation === null && <Footnote />}>
      {operation !== null && <SetupProgress operation={operation} secret={secret.trim()} onFailure={handleFailure} />}
      {/* The form stays mounted, so that it still has its values after a failure. */}
      <div className={operation === null ? 'flex flex-col gap-4' : 'hidden'}>
        <div>
          <Segmented label="Setup task" segments={CHOICES} value={choice} onChange={choose} />
        </div>
        {failure && (
          <FailureNotice
            failure={failure}
            errorTitle={choice === 'join' ? 'Failed to join the cluster' : 'Failed to recover the site'}
          />
        )}
        {choice === 'create' && <SetupForm {...secretProps} />}
        {choice === 'join' && <SetupJoinForm {...formProps} />}
        {choice === 'recover' && <SetupRecoverForm {...formProps} />}
      </div>
    </GateScreen>
  );
};

const Footnote = () => (
  <p>
    A host that was installed from the image shows the setup secret on its console. On every host, root can read it in
    the file <code className="font-mono break-all">/var/lib/quorate/setup-secret</code>.{' '}
    <DocumentLink to="getting-started/install#first-boot">Learn more</DocumentLink>
  </p>
);

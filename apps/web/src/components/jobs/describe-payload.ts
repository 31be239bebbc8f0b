/** What a job is about, in one line of its list: what a person would say of its input. */
const MOST = 160;

type Payload = Readonly<Record<string, unknown>>;

/** "POST https://example.org/hook", "/bin/sleep 5", or the input itself. Empty for an empty input. Pure. */
export const describePayload = (kind: string, payload: Payload): string => {
  const text = (tellers[kind]?.(payload) ?? tellRest(payload)).replace(/\s+/g, ' ').trim();
  return text.length > MOST ? `${text.slice(0, MOST - 1)}…` : text;
};

const tellers: Readonly<Record<string, (payload: Payload) => string | null>> = {
  'http.request': ({ url, method }) =>
    typeof url === 'string' ? `${typeof method === 'string' ? method : 'POST'} ${url}` : null,
  'command.run': ({ command, args }) =>
    typeof command === 'string' ? [command, ...(Array.isArray(args) ? args.map(String) : [])].join(' ') : null,
};

const tellRest = (payload: Payload): string => (Object.keys(payload).length === 0 ? '' : JSON.stringify(payload));

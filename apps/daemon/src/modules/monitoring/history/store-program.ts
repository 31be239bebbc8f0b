/** The entry point of the thread that owns the history database. `store-thread.ts` starts it. */
import { parentPort, workerData } from 'node:worker_threads';
import { createHistoryStore, type StoreReply, type StoreRequest } from './store';

const serveRequests = (): void => {
  const reply = (message: StoreReply): void => parentPort?.postMessage(message);
  const store = createHistoryStore(workerData, (error) => reply({ kind: 'reset', message: String(error) }));
  parentPort?.on('message', (request: StoreRequest) => {
    if (request.kind === 'close') {
      parentPort?.close();
      return store.close();
    }
    const { id, operation, args } = request;
    try {
      reply({
        kind: 'result',
        id,
        result: store.use((operations) => Reflect.apply(operations[operation], null, args)),
      });
    } catch (error) {
      reply({ kind: 'failure', id, message: error instanceof Error ? error.message : String(error) });
    }
  });
};

serveRequests();

/** The errors of a node and its buckets in Postgres and Redis mode, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../../runtime/internal.ts';
import { storeErrorFactory, type StoreErrorFactory } from '../../errors.ts';

export const EXTERNAL_ERRORS = {
  backend_unreachable: [
    'backend_unavailable',
    'startQuorate could not use <backend> within <timeoutMs> ms: <why>. Check the server and the option <backend>.',
  ],
  store_missing: [
    'backend_unavailable',
    'No application has used the namespace <namespace> on this <backend> yet. Check the URL and QUORATE_NAMESPACE.',
  ],
  store_outdated: [
    'backend_unavailable',
    'The namespace <namespace> on this <backend> has the format of an earlier release. Upgrade the application first.',
  ],
  lifetime_on_other_node: [
    'invalid_value',
    'In Postgres and Redis mode, the lifetimes pid and node must belong to the instance that writes the key, not to <node>.',
  ],
  ephemeral_unsupported: [
    'invalid_value',
    'Bucket <bucket> cannot be ephemeral in Postgres and Redis mode. Give its keys a lifetime instead.',
  ],
} as const;

export const externalError: ErrorFactory<typeof EXTERNAL_ERRORS> = errorFactory(EXTERNAL_ERRORS);
export const externalStoreError: StoreErrorFactory<typeof EXTERNAL_ERRORS> = storeErrorFactory(EXTERNAL_ERRORS);

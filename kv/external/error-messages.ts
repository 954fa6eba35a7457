/** The errors of starting a node in Postgres or Redis mode, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../runtime/internal.ts';

export const EXTERNAL_ERRORS = {
  backend_unreachable: [
    'backend_unavailable',
    'startQuorate could not use <backend> within <timeoutMs> ms: <why>. Check the server and the option <backend>.',
  ],
  invalid_backend_url: ['badarg', 'startQuorate: <argument> must be <expected>.'],
} as const;

export const externalError: ErrorFactory<typeof EXTERNAL_ERRORS> = errorFactory(EXTERNAL_ERRORS);

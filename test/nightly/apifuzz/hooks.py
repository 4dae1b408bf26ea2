"""Hooks for schemathesis."""

import schemathesis


@schemathesis.hook
def before_call(ctx, case, kwargs):
    """Turn every cutover into a dry run.

    A real cutover runs in the background, promotes topics and can add a route. The responses to all later requests
    would then depend on timing. A dry_run of the wrong type is kept, because the server must reject that request.
    """
    if case.path == "/api/v1/cutovers" and isinstance(case.body, dict):
        if case.body.get("dry_run") is None or case.body["dry_run"] is False:
            case.body = {**case.body, "dry_run": True}

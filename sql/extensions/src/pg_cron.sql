-- The interface of pg_cron. Its functions run with the caller's rights, and policies confine a role to its own rows.

CREATE SEQUENCE jobid_seq;
CREATE SEQUENCE runid_seq;

CREATE TABLE job (
    jobid bigint PRIMARY KEY DEFAULT pg_catalog.nextval('cron.jobid_seq'),
    schedule text NOT NULL CHECK (cron.pg_cron_check_schedule(schedule)),
    command text NOT NULL,
    nodename text NOT NULL DEFAULT 'localhost' CHECK (nodename = 'localhost'),
    nodeport integer NOT NULL DEFAULT 0 CHECK (nodeport = 0),
    database text NOT NULL DEFAULT pg_catalog.current_database(),
    username text NOT NULL DEFAULT current_user,
    active boolean NOT NULL DEFAULT true,
    jobname text,
    CONSTRAINT jobname_username_uniq UNIQUE (jobname, username)
);

CREATE TABLE job_run_details (
    jobid bigint,
    runid bigint PRIMARY KEY DEFAULT pg_catalog.nextval('cron.runid_seq'),
    job_pid integer,
    database text,
    username text,
    command text,
    status text,
    return_message text,
    start_time timestamptz,
    end_time timestamptz
);

ALTER TABLE job ENABLE ROW LEVEL SECURITY;
ALTER TABLE job_run_details ENABLE ROW LEVEL SECURITY;
CREATE POLICY cron_job_policy ON job USING (username = current_user);
CREATE POLICY cron_job_run_details_policy ON job_run_details USING (username = current_user);

GRANT SELECT, DELETE ON job, job_run_details TO PUBLIC;
GRANT INSERT (schedule, command, database, username, active, jobname), UPDATE (schedule, command, database, username, active)
    ON job TO PUBLIC;
GRANT USAGE ON SEQUENCE jobid_seq TO PUBLIC;

-- Refuses a job that could not log in, and keeps roles that bypass the policies from running commands as others.
CREATE FUNCTION check_job() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF (NEW.username <> current_user OR OLD.username <> current_user)
        AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)
    THEN
        RAISE 'must be superuser to schedule a job for another role' USING ERRCODE = 'insufficient_privilege';
    ELSIF NOT NEW.active THEN
        RETURN NEW;
    ELSIF NOT has_database_privilege(NEW.username, NEW.database, 'CONNECT') THEN
        RAISE 'role "%" may not connect to database "%"', NEW.username, NEW.database USING ERRCODE = 'insufficient_privilege';
    ELSIF NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = NEW.username) THEN
        RAISE 'role "%" can not log in', NEW.username USING ERRCODE = 'insufficient_privilege';
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER check_job BEFORE INSERT OR UPDATE ON job FOR EACH ROW EXECUTE FUNCTION check_job();
ALTER TABLE job ENABLE ALWAYS TRIGGER check_job;

CREATE FUNCTION schedule_in_database(
    job_name text, schedule text, command text, database text, username text DEFAULT NULL, active boolean DEFAULT true
) RETURNS bigint LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO cron.job (jobname, schedule, command, database, username, active)
    VALUES ($1, $2, $3, $4, coalesce($5, current_user), $6)
    ON CONFLICT ON CONSTRAINT jobname_username_uniq
        DO UPDATE SET schedule = excluded.schedule, command = excluded.command, database = excluded.database
    RETURNING jobid
$$;
REVOKE ALL ON FUNCTION schedule_in_database FROM PUBLIC;

CREATE FUNCTION schedule(job_name text, schedule text, command text) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO cron.job (jobname, schedule, command) VALUES ($1, $2, $3)
    ON CONFLICT ON CONSTRAINT jobname_username_uniq
        DO UPDATE SET schedule = excluded.schedule, command = excluded.command, database = excluded.database
    RETURNING jobid
$$;

CREATE FUNCTION schedule(schedule text, command text) RETURNS bigint LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
    SELECT cron.schedule(NULL, $1, $2)
$$;

CREATE FUNCTION alter_job(
    job_id bigint, schedule text DEFAULT NULL, command text DEFAULT NULL, database text DEFAULT NULL,
    username text DEFAULT NULL, active boolean DEFAULT NULL
) RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE cron.job j
    SET schedule = coalesce($2, j.schedule), command = coalesce($3, j.command), database = coalesce($4, j.database),
        username = coalesce($5, j.username), active = coalesce($6, j.active)
    WHERE j.jobid = job_id;
    IF NOT FOUND THEN
        RAISE 'could not find valid entry for job %', job_id USING ERRCODE = 'undefined_object';
    END IF;
END $$;
REVOKE ALL ON FUNCTION alter_job FROM PUBLIC;

CREATE FUNCTION unschedule(job_id bigint) RETURNS boolean LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM cron.job WHERE jobid = job_id;
    IF NOT FOUND THEN
        RAISE 'could not find valid entry for job %', job_id USING ERRCODE = 'undefined_object';
    END IF;
    RETURN true;
END $$;

CREATE FUNCTION unschedule(job_name text) RETURNS boolean LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM cron.job WHERE jobname = job_name AND username = current_user;
    IF NOT FOUND THEN
        RAISE 'could not find valid entry for job ''%''', job_name USING ERRCODE = 'undefined_object';
    END IF;
    RETURN true;
END $$;
